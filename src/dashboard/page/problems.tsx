/** The panel that lists problems. */
import type { VNode } from 'preact'
import { useContext } from 'preact/hooks'
import { clock, namingBy, plural } from '../../problems/format.ts'
import type { ClusterView } from '../server/view.ts'
import { useChoice } from './choices.tsx'
import { HostNames } from './hosts.tsx'
import { Scroll, Words } from './parts.tsx'

export function Problems({
  view: { problems, pastProblems, nodes },
}: {
  readonly view: ClusterView
}): VNode {
  const [, chooseService] = useChoice('service')
  const showCalls = (service: string): void => {
    chooseService(service)
    document.querySelector('[aria-label^="Calls to"]')?.scrollIntoView()
  }
  const nodesText = namingBy(useContext(HostNames))
  const silent = nodes.filter(({ status }) => status === undefined).map(({ pid }) => pid)
  const tone = problems[0]?.tone ?? (silent.length > 0 ? 'quiet' : 'good')
  return (
    <section class={`panel problems ${tone}`} aria-label="Problems">
      {problems.length === 0 ? (
        <p>
          <b>
            {silent.length === nodes.length ? 'No node has reported yet.' : 'No problems found.'}
          </b>{' '}
          {silent.length > 0 &&
            silent.length < nodes.length &&
            `There is no report from ${nodesText(...silent)}.`}
        </p>
      ) : (
        <Scroll>
          <ul>
            {problems.map(({ tone: own, text, next, service, sinceMs }) => (
              <li>
                <b class={own}>{own === 'bad' ? 'Error' : 'Warning'}</b>
                <p>
                  <Words text={text} /> <span class="muted">{next}</span>
                  {service !== undefined && (
                    <button onClick={() => showCalls(service)}>Show the calls</button>
                  )}
                </p>
                <span class="muted">since {clock(sinceMs)}</span>
              </li>
            ))}
          </ul>
        </Scroll>
      )}
      {pastProblems.length > 0 && (
        <details>
          <summary class="muted">
            {plural(pastProblems.length, 'earlier problem')}, until{' '}
            {clock(pastProblems[0]?.untilMs ?? 0)}
          </summary>
          <Scroll>
            <ul>
              {pastProblems.map(({ tone: own, text, sinceMs, untilMs = sinceMs }) => (
                <li>
                  <b class="muted">{own === 'bad' ? 'Error' : 'Warning'}</b>
                  <Words text={text} />
                  <span class="muted">
                    {clock(sinceMs)} to {clock(untilMs)}
                  </span>
                </li>
              ))}
            </ul>
          </Scroll>
        </details>
      )}
    </section>
  )
}
