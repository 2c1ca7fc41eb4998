import { simulateAsync } from '../../../../src/testing.ts'

/** Runs async work as a simulated process. */
export function inProcess<T>(work: () => T | Promise<T>): Promise<T> {
  return simulateAsync({ peers: 1 }, (world) => world.as(1, work))
}
