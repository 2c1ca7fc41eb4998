/** Checks the `nats` setting of a config, without connecting. */
import type { Config } from '../../node/config/config.ts'
import { natsAccessOf } from '../../node/config/nats-settings.ts'
import { transportOf } from '../../common/model/endpoint.ts'
import { usesTls } from '../../common/model/nats.ts'

/** How the nodes reach NATS. */
export interface NatsServers {
  readonly servers: readonly string[]
  readonly tls: boolean
  /** Whether nodes have credentials that can prove their pid. A token cannot. */
  readonly authenticated: boolean
}

/** Validates the NATS settings as a starting node would. Returns undefined without NATS. */
export function natsServers(config: Config): NatsServers | undefined {
  const [first = config.self] = config.members.values()
  if (transportOf(first?.endpoint ?? '') !== 'nats') return undefined
  const access = natsAccessOf({ ...config, pid: 1 }, process.env)
  const { servers, user, credsFile, certFile } = access
  return {
    servers,
    tls: usesTls(access),
    authenticated: (user ?? credsFile ?? certFile) !== undefined,
  }
}

/** Describes the NATS settings as lines of text. */
export function natsLines({ servers, tls, authenticated }: NatsServers): readonly string[] {
  if (servers.length === 0) {
    return [
      '',
      'Warning: the config lists no NATS server. Set $RX_CLUSTER_NATS_SERVERS, or pass ' +
        'natsTransport(connection) as the transport option of each node.',
    ]
  }
  return [
    '',
    `Nodes connect through NATS, ${tls ? 'with' : 'without'} TLS: ${servers.join(', ')}`,
    ...(authenticated
      ? []
      : [
          'Warning: without separate NATS credentials for each node, any client of the ' +
            'server can act as any pid.',
        ]),
  ]
}
