/** Buttons to download a node's recording, alone or as a replay test. */
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { NodeView } from '../server/view.ts'

export function Downloads({ node: { pid, status } }: { readonly node: NodeView }): VNode | null {
  const [note, setNote] = useState('')
  const notice = note ? <span role="status">{note}</span> : null
  if (status === undefined) return notice
  if (!status.allowsPayloads) return <span class="muted">Payloads and downloads are off</span>
  if (!status.isRecording)
    return <span class="muted">Set recordEvents to download a recording</span>
  const start = (path: string, extension: string): void => {
    setNote('Downloading…')
    download(`${path}?node=${pid}`, `node-${pid}.${extension}`).then(
      () => setNote(''),
      (error: Error) => setNote(`The download failed: ${error.message}`),
    )
  }
  return (
    <>
      <button onClick={() => start('recording', 'jsonl')}>Download recording</button>
      <button onClick={() => start('test', 'test.mjs')}>Download test</button>
      {notice}
    </>
  )
}

/** Downloads with `fetch`, because a plain link would hide the node's error message. */
async function download(path: string, name: string): Promise<void> {
  const response = await fetch(path)
  if (!response.ok) throw new Error(await response.text())
  const href = URL.createObjectURL(await response.blob())
  Object.assign(document.createElement('a'), { href, download: name }).click()
  URL.revokeObjectURL(href)
}
