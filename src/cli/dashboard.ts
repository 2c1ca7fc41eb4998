/** `rx-cluster dashboard`: shows a running cluster in a browser. */
import { Command } from 'commander'
import { defer, tap } from 'rxjs'
import { escapeLines } from '../common/base/escape-text.ts'
import { PORT_MAX } from '../common/model/endpoint.ts'
import { PID_MAX } from '../common/model/pid.ts'
import { runDashboard, stateChanges } from './run-dashboard.ts'
import type { NodeView } from '../dashboard/server/view.ts'
import { EXIT_HELP } from './exit-codes.ts'
import { JOIN_HELP } from './join-target.ts'
import { integerParser } from './numbers.ts'
import type { ClientOptions } from './open-client.ts'

const HELP = `
Joins the cluster as an occasional client, and serves a read-only page on 127.0.0.1. The printed
address contains a token that changes at every start.

A node opts in with serveDashboard(node).subscribe() from 'rx-cluster/dashboard', or with
"up --dashboard".

${JOIN_HELP}

Examples:
  rx-cluster up cluster.json 1 --dashboard
  rx-cluster dashboard cluster.json
  rx-cluster dashboard join:chat
${EXIT_HELP}`

interface DashboardOptions extends ClientOptions {
  readonly port: number
  readonly json?: boolean
}

/** Creates the command `dashboard`. */
export function dashboardCommand(): Command {
  const pid = 'pid that this command uses (default: the last free occasional client)'
  return new Command('dashboard')
    .description('show a running cluster in a browser')
    .argument('<config>', 'path to the JSON config file, or join:<cluster>')
    .option(
      '--port <port>',
      'port to serve the page on, or 0 for any free port',
      integerParser(0, PORT_MAX),
      7700,
    )
    .option('--as <pid>', pid, integerParser(0, PID_MAX))
    .option('--json', 'print one JSON object per line')
    .option('--key <file>', "this command's secret key file (default: $RX_CLUSTER_KEY_FILE)")
    .option('--secret <file>', 'cluster secret file (default: $RX_CLUSTER_SECRET_FILE)')
    .option('--insecure', 'allow connections to other machines without keys')
    .addHelpText('after', HELP)
    .action(dashboard)
}

function dashboard(config: string, options: DashboardOptions): Promise<void> {
  const print = (fields: object, text: string): void =>
    console.log(options.json === true ? JSON.stringify(fields) : escapeLines(text))
  const printNode = ({ pid, state, problem }: NodeView): void => {
    const text = `node ${pid}: ${state}${problem === undefined ? '' : ` (${problem})`}`
    print({ type: 'node', pid, state, problem }, text)
  }
  return runDashboard(config, options, (url, reports) =>
    defer(() => {
      print({ type: 'ready', url }, `Dashboard: ${url}\nPress Ctrl+C to stop.`)
      return stateChanges(reports).pipe(tap(printNode))
    }),
  )
}
