/** UI state, kept in the URL hash so that it survives a reload and can be shared. */
import { useEffect, useState } from 'preact/hooks'

const CHANGE = 'hashchange'

/** Returns a value from the URL hash, and its setter. The default is ''. */
export function useChoice(name: string): readonly [string, (value: string) => void] {
  const read = (): string => new URLSearchParams(location.hash.slice(1)).get(name) ?? ''
  const [value, setValue] = useState(read)
  useEffect(() => {
    const update = (): void => setValue(read())
    addEventListener(CHANGE, update)
    return () => removeEventListener(CHANGE, update)
  }, [name])
  const choose = (chosen: string): void => {
    const all = new URLSearchParams(location.hash.slice(1))
    if (chosen === '') all.delete(name)
    else all.set(name, chosen)
    history.replaceState(null, '', `#${all}`)
    dispatchEvent(new Event(CHANGE))
  }
  return [value, choose]
}
