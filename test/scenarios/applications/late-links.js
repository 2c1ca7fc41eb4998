/** Links that come up one by one, as real ones do at the start and after a partition. */

/** Keeps each link cut for its own time from now on. Resolves when the last one is restored. */
export async function delayLinks({ world, troubles }, lateLinks = []) {
  async function delay({ link, ms }) {
    troubles.push({ kind: `late link ${link}`, startMs: world.nowMs, endMs: world.nowMs + ms })
    world.inject(`cut ${link}`)
    await world.sleep(ms)
    world.inject(`restore ${link}`)
  }
  await Promise.all(lateLinks.map(delay))
}
