/** The line about a flush that may never end. The tests move the real clock themselves. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { interval, map, take, timer } from 'rxjs'
import { TestScheduler } from 'rxjs/testing'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { runtime } from '../../../src/common/runtime/runtime.ts'
import { type ClusterNode, withSelf } from '../../../src/index.ts'
import { testNodes } from '../../../src/testing.ts'

let realMs = 0
let lines: string[] = []
const takeASecond = () => void (realMs += 1_000)

beforeEach(() => {
  lines = []
  vi.spyOn(runtime, 'nowMs').mockImplementation(() => realMs)
  vi.spyOn(fs, 'writeSync').mockImplementation((fd, text) => lines.push(`${fd} ${text}`))
  syncBuiltinESMExports()
})
afterEach(() => {
  vi.mocked(runtime.nowMs).mockRestore()
  vi.mocked(fs.writeSync).mockRestore()
  syncBuiltinESMExports()
})

function run(test: (scheduler: TestScheduler, nodes: [ClusterNode, ClusterNode]) => void): void {
  const scheduler = new TestScheduler(() => {})
  scheduler.run(() => test(scheduler, testNodes(scheduler, 2, { idleMs: 5_000 })))
}

it.each([
  [10, 30],
  [0, 0],
])(
  'a timer of every %i ms is reported once, at frame %i, also with two clusters',
  (everyMs, frame) => {
    run((scheduler) => {
      testNodes(scheduler, 1, { idleMs: 0 })
      interval(everyMs, scheduler).pipe(take(9)).subscribe(takeASecond)
    })
    expect(lines).toEqual([
      expect.stringMatching(
        `^2 testNodes: the test is at frame ${frame} after 3 s, and a timer .*simulate.*\n$`,
      ),
    ])
  },
)

it('neither several short flushes nor the timers of the nodes are reported', () => {
  run((scheduler) => {
    for (const _ of [1, 2]) {
      interval(1, scheduler).pipe(take(3)).subscribe(takeASecond)
      scheduler.flush()
    }
  })
  expect(lines).toEqual([])
})

it.each([1, 2])('a long exchange between node 1 and node %i is reported', (to) => {
  run((_scheduler, nodes) => {
    for (const { inbox, outbox } of nodes.map((node) => withSelf(node)))
      inbox
        .pipe(
          take(9),
          map(({ pid }) => ({ pid, msg: takeASecond() })),
        )
        .subscribe(outbox)
    timer(5).subscribe(() => withSelf(nodes[0]).outbox.next({ pid: to, msg: 'ping' }))
  })
  expect(lines).toEqual([
    expect.stringContaining('frame 5 after 3 s, and the nodes are still sending'),
  ])
})
