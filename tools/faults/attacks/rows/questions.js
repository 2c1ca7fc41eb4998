/** Questions for the members of the cluster, by processes that must not know them. */
const ANSWER_MS = 1_000
const UNKNOWN_PID = 77

export const QUESTIONS = [
  {
    name: 'questions',
    letter: 'e',
    roles: ['outsider', 'member'],
    admits: true,
    about: 'asks for the members as the honest pid, and as a pid that is no member',
    run: async (attacker) => {
      const { honest } = attacker.pids
      for (const pid of [honest, UNKNOWN_PID]) {
        const link = await attacker.connect()
        const offer = attacker.offer(pid, { epoch: 0 })
        attacker.count('tries')
        const offers = attacker.settings.isKeyed ? [] : [offer]
        const question = attacker.hello(offers, { asks: true })
        let answer = await answerTo(attacker, link, question)
        if (answer?.type === 'challenge') {
          answer = await answerTo(attacker, link, attacker.join([offer], answer))
        }
        if (answer?.type === 'members') attacker.count('admitted')
        attacker.count(answer?.type ?? 'unanswered')
        link.close()
      }
    },
  },
]

/** Returns the next frame; undefined where none comes, as from the bare ROUTER. */
async function answerTo(attacker, link, frame) {
  const answer = attacker.isControl ? undefined : link.next(() => true, ANSWER_MS)
  await link.send([frame])
  return answer
}
