// @ts-check
/** A rolling update of `joinCluster` instances from a release to this build, and back. */
import { randomBytes } from 'node:crypto'
import { freePortRange } from '../../harness/port-range.js'
import { Instances } from './instances.js'
import { THIS_BUILD } from './releases.js'

const PORT_COUNT = 8

/**
 * @param {string} release the build that the cluster starts with
 * @param {'tcp' | 'tls'} scheme
 * @returns {Promise<string>} a summary
 */
export async function upgradeJoinedCluster(release, scheme) {
  const instances = new Instances({
    cluster: `upgrade-${scheme}`,
    host: '127.0.0.1',
    port: await freePortRange(PORT_COUNT),
    portCount: PORT_COUNT,
    scheme,
    clusterSecret: `rxcs1_${randomBytes(32).toString('base64url')}`,
  })
  try {
    for (let count = 0; count < 3; count++) await instances.add(release)
    for (const build of [THIS_BUILD, THIS_BUILD, THIS_BUILD, release]) {
      await instances.add(build)
      await instances.removeOldest()
    }
    await instances.removeAll()
  } finally {
    await instances.kill()
  }
  return instances.verify()
}
