/** Servers and a client in a simulation. Node 1 is the client's. */
import 'reflect-metadata'
import { Logger } from '@nestjs/common'
import { ClusterClient, ClusterServer } from 'rx-cluster/nestjs'
import { type AsyncWorld, simulateAsync } from 'rx-cluster/testing'
import { lastValueFrom } from 'rxjs'
import { onTestFinished, vi } from 'vitest'

export const upTo = (length: number) => Array.from({ length }, (_, index) => index)

export const simulated = (body: (world: AsyncWorld) => Promise<void>, connected = true) =>
  simulateAsync({ peers: 5, connected, strict: false }, body)

/** Returns the warnings and errors that Nest's logger gets, and passes each to `forward`. */
export function captureLog(forward = (_text: string) => {}) {
  const logged: string[] = []
  for (const level of ['warn', 'error'] as const) {
    const spy = vi.spyOn(Logger.prototype, level).mockImplementation((text) => (logged.push(text), forward(text)))
    onTestFinished(() => spy.mockRestore())
  }
  return logged
}

/** Starts an instance with one event handler, and returns what it hears. */
export function listening(world: AsyncWorld, pid: number, pattern: unknown, extras = {}, options = {}) {
  const heard: unknown[] = []
  const server = world.as(pid, (node) => new ClusterServer({ node, service: 'billing', ...options }))
  server.addHandler(pattern, async (value) => void heard.push(value), true, extras)
  world.as(pid, () => server.listen(() => {}))
  return { heard, server }
}

export function clientOf(world: AsyncWorld, options: object) {
  const client = world.as(1, (node) => new ClusterClient({ node, ...options }))
  const emit = (pattern: unknown, data: unknown) =>
    world.as(1, () => lastValueFrom(client.emit(pattern, data)).then(() => 'ok', (error) => error.code))
  return { client, emit }
}
