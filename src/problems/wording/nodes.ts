/** The problem texts for single nodes and their links. */
import { FLOW_CHANNEL } from '../../common/model/channel.ts'
import { BACKLOG_REPORTS, STATUS_MS } from '../../status/node-status.ts'
import { type NodesText, capitalized, duration, plural, sum } from '../format.ts'
import type { Diagnosis, Wording } from '../problem.ts'
import type { NodeDetail } from '../rules/nodes.ts'

export function wordNode({ pids, detail }: Diagnosis<NodeDetail>, nodes: NodesText): Wording {
  const node = nodes(...pids)
  const because = 'reason' in detail && detail.reason !== undefined ? `: ${detail.reason}` : ''
  const says = (predicate: string, mark?: string): Wording => {
    return { text: `${capitalized(node)} ${predicate}.`, mark }
  }
  switch (detail.cause) {
    case 'duplicate-pid': {
      const where = detail.endpoints.length > 0 ? `, at ${detail.endpoints.join(' and ')}` : ''
      const text = `Two processes have claimed to be ${node}${where}. The other nodes are refusing the older process.`
      return { text, next: 'Stop one of them, or give it a different pid.', mark: 'duplicate pid' }
    }
    case 'no-data':
      return says(`is not reporting${because}`)
    case 'down':
      return says(`is down${because}`)
    case 'unresponsive':
      return says(
        'is not responding: its event loop is blocked, its process is frozen, ' +
          'or the network is dropping its traffic',
      )
    case 'hidden':
      return says(
        `is reachable from ${nodes(...detail.reporters)}, but the dashboard cannot reach it${because}`,
      )
    case 'link-down': {
      const back = detail.isOneWay ? ' The opposite direction works.' : ''
      const text = `The link from ${node} to ${nodes(detail.to)} is down${because}.${back}`
      return { text, next: 'Check the address in the config, and the firewall.', mark: 'link down' }
    }
    case 'unusable': {
      if (detail.isFile === true) {
        const text = `${capitalized(node)} is ignoring its config file, and keeps the peers that it has${because}.`
        return { text, next: 'Correct the file before the next start.', mark: 'unusable peers' }
      }
      const text = `${capitalized(node)} cannot use some discovered entries, and keeps those that it has${because}.`
      const next = detail.needsRestart
        ? 'Restart the node with the keys and the scheme that the new entries need, or restore the old ones.'
        : 'Correct the entries at their source.'
      return { text, next, mark: 'unusable peers' }
    }
    case 'backlog': {
      const { queues } = detail
      const places = [...new Set(queues.map(({ channel }) => placeOf(channel)))].join(' and ')
      const envelopes = plural(sum(queues.map(({ count }) => count)), 'envelope')
      const backlog = `the backlog for ${places} is ${envelopes} from ${nodes(...queues.map(({ from }) => from))}`
      const oldest = `The oldest has waited for over ${duration(BACKLOG_REPORTS * STATUS_MS)}`
      return says(`is a slow consumer: ${backlog}. ${oldest}`, 'slow consumer')
    }
    case 'blocked': {
      const time = duration(detail.amount)
      const text =
        pids.length === 1
          ? `The event loop of ${node} was blocked for ${time}.`
          : `The event loops of ${node} were blocked for up to ${time}.`
      return { text, mark: 'blocked' }
    }
    case 'slow-consumer':
      return says(
        `is a slow consumer: publishers recently dropped ${plural(detail.amount, 'message')} meant for it`,
        'slow consumer',
      )
    case 'dead-letters':
      return says(
        `recently gave up on ${plural(detail.amount, 'envelope')}: see its dead letters`,
        'dead letters',
      )
    case 'envelopes-expire':
      return says(
        `recently could not send ${plural(detail.amount, 'envelope')} before their ttlMs ran out`,
        'envelopes expire',
      )
    case 'expiry': {
      const when = detail.leftMs > 0 ? `expires in ${duration(detail.leftMs)}` : 'has expired'
      const text = `The ${detail.isOfCa ? 'CA ' : ''}certificate of ${node} ${when}.`
      const next = 'Replace the node’s TLS files; it reloads them automatically.'
      return { text, next, mark: 'certificate' }
    }
    case 'reload-failed':
      return says('cannot load its new TLS files, and is still using the old ones', 'certificate')
  }
}

function placeOf(channel: string | null): string {
  if (channel === null) return 'its inbox'
  return channel === FLOW_CHANNEL ? 'its streams and topics' : `its channel “${channel}”`
}
