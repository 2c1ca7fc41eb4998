/** The key with which the command line signs certificates. */
import { expect, it } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { signerOf } from '../../src/cli/certificate-files.ts'

it('a key that cannot be read is not blamed for its content', async () => {
  const files = { certFile: 'ca.crt', keyFile: tempFolder() }
  await expect(signerOf(files)).rejects.toThrow(/^cannot read .*EISDIR/)
})
