/** Reads the text format of Prometheus, and refuses what it would refuse. */

/** One value, by its name and its labels. */
interface Value {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

const SAMPLE = /^([a-z_]+)\{((?:[a-z_]+="(?:[^"\\]|\\.)*",?)*)\} (\S+)$/

/** @throws where a line is malformed, or a value has no type in front of it */
export function parseMetrics(text: string): readonly Value[] {
  if (!text.endsWith('\n')) throw new Error('the last line has no end')
  let family: string | undefined
  return text
    .slice(0, -1)
    .split('\n')
    .flatMap((line) => {
      if (line.startsWith('# HELP ')) return []
      const [, declared] = /^# TYPE (\w+) (?:counter|gauge|histogram)$/.exec(line) ?? []
      if (declared !== undefined) {
        family = declared
        return []
      }
      const [, name, labels = '', value] = SAMPLE.exec(line) ?? []
      if (name === undefined || name.replace(/(?<=_seconds)_(bucket|sum|count)$/, '') !== family) throw new Error(`malformed: ${line}`)
      const pairs = [...labels.matchAll(/([a-z_]+)="((?:[^"\\]|\\.)*)"/g)]
      const entries = pairs.map(([, key = '', content = '']) => [key, content])
      return [{ name, labels: Object.fromEntries(entries), value: Number(value) }]
    })
}

/** Returns the value with just these labels. */
export function valueOf(
  values: readonly Value[],
  name: string,
  labels: Readonly<Record<string, string>>,
): number | undefined {
  const wanted = Object.entries(labels)
  const found = values.find(
    (one) =>
      one.name === name &&
      Object.keys(one.labels).length === wanted.length &&
      wanted.every(([key, value]) => one.labels[key] === value),
  )
  return found?.value
}
