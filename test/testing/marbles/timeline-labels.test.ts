import { expect, it } from 'vitest'
import { renderTimeline } from '../../../src/testing/marbles/timeline.ts'

it.each([1, 7, 400])('no label has two meanings, with %i marks in a millisecond', (together) => {
  const marks = Array.from({ length: 400 }, (_, at) => ({
    atMs: Math.floor(at / together),
    lane: 'node',
    meaning: `event ${at % 200}`,
  }))
  const lines = renderTimeline(marks, {
    lanes: ['node'],
    fromMs: 0,
    columns: 100,
    keepsLetters: true,
  })
  const legend = new Map(
    lines
      .filter((line) => line.includes(' = '))
      .map((line) => line.split(' = ') as [string, string]),
  )
  const labels = lines
    .filter((line) => line.startsWith('node '))
    .flatMap((line) => line.slice(5).match(/\[\d+\]|\w/g) ?? [])
  expect(labels.map((label) => legend.get(label))).toEqual(marks.map(({ meaning }) => meaning))
  expect(lines.filter(({ length }) => length > 100)).toEqual([])
})
