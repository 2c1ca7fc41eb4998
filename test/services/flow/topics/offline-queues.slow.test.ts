/** Real processes, of which one stalls until the other has lost it. */
import { it } from 'vitest'
// @ts-ignore The harness is JavaScript without declarations.
import { nodeCertificates } from '../../../../tools/harness/certificates.js'
// @ts-ignore The same.
import { freePorts } from '../../../../tools/harness/ports.js'
import { Program } from '../../../../tools/harness/program.js'
import { tempFolder } from '../../../../tools/harness/temp-folder.js'
import { upTo } from '../cluster.ts'

const numbersOf = ({ lines }: Program, kind: string) =>
  lines.filter((line) => line.startsWith(`${kind} `)).map((line) => Number(line.split(' ')[1]))
const untilLast = (node: Program, kind: string, holds: (number: number) => boolean) =>
  node.until(() => holds(numbersOf(node, kind).at(-1) ?? -1) || undefined)

it.concurrent.for(['tcp', 'tls'])(
  'on %s, neither SIGSTOP nor a blocked thread loses a message in either direction',
  { timeout: 180_000 },
  async (scheme, { expect, onTestFinished }) => {
    const ports: number[] = await freePorts(2)
    const peers = ports.map((port, at) => ({
      pid: at + 1,
      endpoint: `${scheme}://127.0.0.1:${port}`,
    }))
    const tls =
      scheme === 'tls' ? await nodeCertificates(tempFolder(), 'stalls', [1, 2]) : undefined
    const config = { cluster: 'stalls', peers, tls }
    const start = (pid: number) =>
      new Program([
        process.execPath,
        `${import.meta.dirname}/stalling-node.js`,
        JSON.stringify({ config, pid }),
      ])
    const nodes = [start(1), start(2)] as const
    const [healthy, stalling] = nodes
    onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.kill()))))
    const present = (count: number, node = healthy) =>
      untilLast(node, 'present', (last) => last === count)

    for (const node of nodes) await present(2, node)
    for (const node of nodes) node.child.stdin.write('start')
    for (const node of nodes) await untilLast(node, 'event', (last) => last >= 5)
    stalling.child.kill('SIGSTOP')
    await present(1)
    stalling.child.kill('SIGCONT')
    await present(2)
    stalling.child.stdin.write('block')
    await present(1)
    await present(2)
    for (const node of nodes) node.child.stdin.write('stop')

    for (const [from, to] of [nodes, [stalling, healthy]] as const) {
      const sent = await from.until(() => numbersOf(from, 'sent')[0])
      for (const kind of ['topic', 'event']) {
        await untilLast(to, kind, (last) => last === sent - 1)
        expect(numbersOf(to, kind)).toEqual(upTo(sent))
      }
      expect(from.err).toBe('')
    }
  },
)
