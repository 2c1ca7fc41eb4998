/** Loads RxJS's internal time providers, the same ones that its TestScheduler replaces. */
import { asyncScheduler } from 'rxjs'
import { messageOf } from '../../../common/base/thrown-text.ts'
import { ClusterError } from '../../../common/model/cluster-error.ts'
import { MODULE_URL, requireFrom } from '../../library-folder.ts'

/** An RxJS time provider. It forwards calls to its `delegate`, if it has one. */
export interface Provider {
  delegate: unknown
}

const NAMES = [
  'animationFrameProvider',
  'dateTimestampProvider',
  'immediateProvider',
  'intervalProvider',
  'performanceTimestampProvider',
  'timeoutProvider',
] as const

/** The providers by name. */
export type Providers = Readonly<Record<(typeof NAMES)[number], Provider>>

/**
 * Loads an RxJS module at runtime. The providers are not public API, so a static import would break
 * if one were missing.
 */
function loadRx(path: string): unknown {
  return requireFrom(MODULE_URL ?? `${process.cwd()}/`)(path)
}

/**
 * Loads the providers.
 *
 * @param load loads a module of RxJS, and throws if it does not exist
 * @throws ClusterError `RXJS_UNSUPPORTED` if a provider is missing or fails to load, or if the
 *   modules `rxjs` and `rxjs/internal` are different copies
 */
export function rxProviders(load: (path: string) => unknown = loadRx): Providers {
  const found = NAMES.map((name) => [name, find(load, name)] as const)
  const missing = found.filter(([, provider]) => provider === undefined).map(([name]) => name)
  if (missing.length > 0) {
    const names = missing.join(', ')
    throw unsupported(`this version has no ${names}`, 'install rxjs 7.8 (npm install rxjs@^7.8.1)')
  }
  const providers = Object.fromEntries(found) as unknown as Providers
  if (!isFollowedByRxjs(providers.dateTimestampProvider)) {
    const help = 'run npm dedupe, and keep rxjs out of bundles'
    throw unsupported('rxjs and rxjs/internal resolve to different copies', help)
  }
  return providers
}

function find(load: (path: string) => unknown, name: string): Provider | undefined {
  try {
    const module = load(`rxjs/internal/scheduler/${name}`) as Record<string, unknown>
    const provider = module[name]
    const isProvider = typeof provider === 'object' && provider !== null && 'delegate' in provider
    return isProvider ? (provider as Provider) : undefined
  } catch (cause) {
    const [reason = ''] = messageOf(cause).split('\n')
    // Return undefined if RxJS exists but lacks this file. Node.js then reports the resolved path,
    // whereas without RxJS it repeats the `rxjs/…` specifier.
    if (/^Cannot find module '(?!rxjs\/)/.test(reason)) return undefined
    const help = 'check that rxjs is installed and readable, and keep it out of bundles'
    throw unsupported(`${name} cannot be loaded (${reason})`, help, { cause })
  }
}

/** Returns whether the schedulers of the imported RxJS use this provider. */
function isFollowedByRxjs(dates: Provider): boolean {
  const { delegate } = dates
  dates.delegate = { now: () => -1 }
  try {
    return asyncScheduler.now() === -1
  } finally {
    dates.delegate = delegate
  }
}

function unsupported(what: string, help: string, details: ErrorOptions = {}): ClusterError {
  const message = `cannot simulate time in RxJS: ${what}; ${help}`
  return new ClusterError('RXJS_UNSUPPORTED', message, details)
}
