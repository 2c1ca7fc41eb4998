/** The client of `tools/faults/attacks/` that speaks ZMTP by hand, with types. */
import type { Socket } from 'node:net'
import { ZmtpClient as Client, nullMechanism as withoutKeys } from '../attacks/zmtp.js'
import { curveMechanism as withKeys } from '../attacks/curve.js'

/** What a client claims to be in its handshake. */
export interface Claims {
  readonly socketType?: string
  readonly identity?: Uint8Array
}

declare const mechanism: unique symbol
/** NULL or CURVE, for one connection. */
export interface Mechanism {
  readonly [mechanism]: true
}

export interface ZmtpClient {
  onPart: ((body: Buffer) => void) | undefined
  onPing: (() => void) | undefined
  readonly closed: Promise<void>
  readonly socket: Socket
  open(): Promise<boolean>
  send(parts: readonly Uint8Array[]): void
  sendCommand(name: string, body: Uint8Array): void
  close(): void
}

export const ZmtpClient = Client as new (
  port: number,
  options: {
    readonly mechanism: Mechanism
    readonly pong?: boolean
    readonly localAddress?: string
  },
) => ZmtpClient

export const nullMechanism = withoutKeys as unknown as (claims?: Claims) => Mechanism

export const curveMechanism = withKeys as unknown as (
  keys: { readonly secretKey: Uint8Array; readonly serverKey: Uint8Array },
  claims?: Claims,
) => Mechanism
