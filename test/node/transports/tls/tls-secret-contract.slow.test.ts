/** The contract of transports, with TLS and a cluster secret. */
import { randomBytes } from 'node:crypto'
import { preSharedKeys } from '../../../../src/common/keys/pre-shared-keys.ts'
import { tlsSecretTransport } from '../../../../src/node/transports/tls/tls-transport.ts'
import { transportContract } from '../contract.ts'

const transport = tlsSecretTransport(preSharedKeys(randomBytes(32), 'default'), 1)

transportContract(
  'tls with a secret',
  () => transport,
  () => 'tls://127.0.0.1:0',
)
