/** What is wrong, in sentences. */
import type { VNode } from 'preact'
import { nodesText } from '../server/format.ts'
import type { ClusterView } from '../server/view.ts'
import { useChoice } from './choices.tsx'
import { Scroll } from './parts.tsx'

export function Problems({ view: { problems, nodes } }: { readonly view: ClusterView }): VNode {
  const [, chooseService] = useChoice('service')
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
            `There is no report from ${nodesText(silent)}.`}
        </p>
      ) : (
        <Scroll>
          <ul>
            {problems.map(({ tone: own, text, next, service }) => (
              <li>
                <b class={own}>{own === 'bad' ? 'Error' : 'Warning'}</b>
                <p>
                  {text} <span class="muted">{next}</span>
                  {service !== undefined && (
                    <button onClick={() => chooseService(service)}>Show the calls</button>
                  )}
                </p>
              </li>
            ))}
          </ul>
        </Scroll>
      )}
    </section>
  )
}
