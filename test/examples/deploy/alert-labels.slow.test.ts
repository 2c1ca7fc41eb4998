/** The shipped alert rules, if the targets have a label `cluster` and Prometheus renames that of the nodes. */
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { parse } from 'yaml'
import { tempFolder } from '../../../tools/harness/temp-folder.js'

interface Case {
  interval: string
  input_series: { series: string; values: string }[]
  promql_expr_test?: { expr: string }[]
  alert_rule_test?: {
    eval_time: string
    alertname: string
    exp_alerts: { exp_labels: Record<string, string>; exp_annotations: { summary: string } }[]
  }[]
}

const RULES = fileURLToPath(new URL('../../../examples/deploy/alerts.yaml', import.meta.url))
const hasPromtool = spawnSync('promtool', ['--version']).error === undefined

function expectToPass(tests: Case[]) {
  const file = join(tempFolder(), 'cases.json')
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file])
  expect(status, `${stdout}${stderr}`).toBe(0)
}

const labelsOf = (name: string) => ({ cluster: 'eu-west', exported_cluster: name })

/** Returns a case in which each cluster exists twice, under two names with one target label. */
function inTwoInstallations({ input_series, alert_rule_test = [], promql_expr_test = [], ...rest }: Case): Case {
  const suffixes = ['.staging', '.production']
  const seriesIn = (series: string, suffix: string) => {
    const [, metric, labels = ''] = /^(\w+)(?:\{(.*)\})?$/.exec(series)!
    const name = /\bcluster="(.*?)"/.exec(labels)?.[1] ?? 'orders'
    const others = labels.replace(/\bcluster=".*?",? ?/, '')
    return `${metric}{cluster="eu-west",exported_cluster="${name}${suffix}",${others}}`
  }
  /** The firing alerts of one installation, with the label `cluster` that the original case expects. */
  const alertsIn = (suffix: string) =>
    `label_replace(ALERTS{alertstate="firing",exported_cluster=~".*${suffix}"}, "cluster", "$1", "exported_cluster", "(.*)${suffix}")`
  return {
    ...rest,
    promql_expr_test: suffixes.flatMap((suffix) =>
      promql_expr_test.map((test) => ({ ...test, expr: test.expr.replace('ALERTS{alertstate="firing"}', () => alertsIn(suffix)) })),
    ),
    input_series: suffixes.flatMap((suffix) => input_series.map(({ series, values }) => ({ series: seriesIn(series, suffix), values }))),
    alert_rule_test: alert_rule_test.map((test) => ({
      ...test,
      exp_alerts: suffixes.flatMap((suffix) =>
        test.exp_alerts.map(({ exp_labels, exp_annotations: { summary } }) => ({
          exp_labels: { ...exp_labels, ...labelsOf(`${exp_labels['cluster'] ?? 'orders'}${suffix}`) },
          exp_annotations: { summary: summary.replace(/^Instances of \S+/, `$&${suffix}`) },
        })),
      ),
    })),
  }
}

it('groups and matches by exported_cluster wherever it does by cluster', () => {
  const lists = readFileSync(RULES, 'utf8').match(/\b(by|on) \(.*?\)/g)!
  expect(lists.filter((list) => !list.includes('(cluster, exported_cluster'))).toEqual([])
})

it.runIf(hasPromtool).each(['examples/deploy', 'observability'])('fires each alert of the %s cases once for each installation', { timeout: 120_000 }, (folder) => {
  const { tests } = parse(readFileSync(new URL(`../../${folder}/alert-cases.yaml`, import.meta.url), 'utf8')) as { tests: Case[] }
  expectToPass(tests.map(inTwoInstallations))
})

it.runIf(hasPromtool)('fires GroupHasNoLeader although the group of another installation has a leader', () => {
  const leaderOf = (name: string) => `rx_cluster_replica_role{cluster="eu-west",exported_cluster="${name}",group="store",pid="1",role="leader"}`
  const alert = {
    exp_labels: { ...labelsOf('orders.production'), group: 'store', severity: 'critical' },
    exp_annotations: { summary: 'Group store cannot write: run rx-cluster store status' },
  }
  expectToPass([
    {
      interval: '1m',
      input_series: [
        { series: leaderOf('orders.staging'), values: '1x5' },
        { series: leaderOf('orders.production'), values: '0x5' },
      ],
      alert_rule_test: [{ eval_time: '2m', alertname: 'GroupHasNoLeader', exp_alerts: [alert] }],
    },
  ])
})
