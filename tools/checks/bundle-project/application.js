/** Joins a cluster with the options in its argument, and prints the outcome. */
import { randomBytes } from 'node:crypto'
import { joinCluster } from 'rx-cluster'

const options = JSON.parse(process.argv[2])
const clusterSecret = `rxcs1_${randomBytes(32).toString('base64url')}`
const secret = options.scheme === 'tls' ? { clusterSecret } : {}
joinCluster({ cluster: 'bundled', ...options, ...secret })
  .then((node) => node.close())
  .then(
    () => console.log('joined'),
    (error) => console.log(`${error}`),
  )
