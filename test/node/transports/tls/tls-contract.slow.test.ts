/** The contract of transports, with TLS. */
import { testAuthority } from '../certificates.ts'
import { transportContract } from '../contract.ts'

const transport = await (await testAuthority([1])).transport(1)

transportContract(
  'tls',
  () => transport,
  () => 'tls://127.0.0.1:0',
)
