/** What `health` says of a client whose group was founded anew. */
import { expect, it } from 'vitest'
import { health } from '../../../../src/index.ts'
import { allowWarnings } from '../../../support/warnings.ts'
import { type SimulatedGroup, withGroup } from '../simulated-group.ts'

const CURES = {
  'connects again': (group: SimulatedGroup) => group.open(5),
  'closes it': (group: SimulatedGroup) => group.close(5),
}

it.each(Object.entries(CURES))(
  'a node with such a client is ready, and has a problem until it %s',
  (_, cure) =>
    withGroup({ unchecked: true }, (group) => {
      allowWarnings(/store "s"/)
      const { world, members } = group
      const healthOf = (pid: number) => world.as(pid, (node) => health(node))
      const problemsOf = (pid: number) =>
        healthOf(pid).problems?.filter(({ type }) => type === 'group-replaced') ?? []
      group.call(5, (store) => store.get('a'))
      const watch = group.record(5, (store) => store.watch(''))
      for (const pid of members) world.inject(`crash ${pid}; disk ${pid} wipe; restart ${pid}`)
      world.run(10)
      for (const pid of members) group.open(pid)
      group.until('the error', () => watch.hasEnded)
      expect(watch.error?.code).toBe('GROUP_REPLACED')

      // Other problems of this kind end by themselves within two minutes.
      for (const pid of world.pids) world.pause(pid)
      world.run(3_600_000)
      for (const pid of world.pids) world.resume(pid)
      world.run(3_000)
      const next = expect.stringContaining('Restart')
      expect(problemsOf(5)).toMatchObject([{ severity: 'error', subject: 's', pids: [5], next }])
      expect([healthOf(5).ready, problemsOf(6)]).toEqual([true, []])

      cure(group)
      world.run(100)
      expect(problemsOf(5)).toEqual([])
    }),
)
