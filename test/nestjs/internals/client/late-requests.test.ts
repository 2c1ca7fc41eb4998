/** How the client recognises the retry of a request that was too late. */
import { expect, it } from 'vitest'
import { LateRequests } from '../../../../src/nestjs/client/late-requests.ts'

function after(texts: string[]) {
  const requests = new LateRequests()
  requests.ended('in time', { wasTooLate: false })
  for (const text of texts) requests.ended(text, { wasTooLate: true })
  return (text: string) => requests.historyOf(text).wasTooLate
}

it('takes only the next request with the same text for a retry', () => {
  expect(['in time', 'b', 'a', 'a', 'c'].map(after(['a', 'c']))).toEqual([
    false,
    false,
    true,
    false,
    true,
  ])
})

it('compares long texts by their length and their first 1,024 characters', () => {
  const head = 'x'.repeat(1_023)
  expect([`${head}ba`, `${head}aaa`, `${head}ab`].map(after([`${head}aa`]))).toEqual([
    false,
    false,
    true,
  ])
})

it('starts afresh after 65,536 requests', () => {
  const texts = Array.from({ length: 65_537 }, (_, index) => `${index}`)
  expect(after(texts.slice(1))('1')).toBe(true)
  expect(['1', '65536'].map(after(texts))).toEqual([false, true])
})
