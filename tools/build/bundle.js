// @ts-check
/**
 * Bundles `src` into a few files, because Node.js spends more time on finding and linking a module
 * than on running it. All entry points are bundled together, so they share one copy of each module.
 */
import { readFileSync } from 'node:fs'
import { isAbsolute, join, posix, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'

/** The programs that the library starts in a thread or process of their own. */
const WORKERS = ['cli/demo/shop-worker', 'cli/demo/worker', 'testing/explore/explore-worker']

/**
 * Not public: the modules that the build and other tools import by path, with their sources. The
 * paths in `dist` are those of earlier releases, whose builds the same tools load.
 */
const FOR_TOOLS = {
  'base/seeded-random': 'common/base/seeded-random',
  'cli/certificate-files': 'cli/certificate-files',
  'cli/completion-scripts': 'cli/completion/scripts',
  'codec/message-pack': 'common/codec/message-pack',
  'keys/certificate-names': 'common/keys/certificate-names',
  'keys/cluster-secret': 'common/keys/cluster-secret',
  'keys/key-text': 'common/keys/key-text',
  'keys/x25519': 'common/keys/x25519',
  'ports/codec': 'common/ports/codec',
  'ports/system': 'common/runtime/system',
  'protocol/proof': 'node/protocol/proof',
  'protocol/wire/data-frame': 'node/protocol/wire/data-frame',
  'protocol/wire/decode-frame': 'node/protocol/wire/decode-frame',
  'protocol/wire/encode-frame': 'node/protocol/wire/encode-frame',
  'protocol/wire/entry': 'node/protocol/wire/entry',
  'protocol/wire/frame-bytes': 'common/codec/bytes/frame-bytes',
  'protocol/wire/frames': 'node/protocol/wire/frames',
  'storage/log-storage': 'raft/storage/log-storage',
  'storage/node-files': 'common/files/node-files',
  'testing/simulation/time/virtual-clock': 'testing/simulation/time/virtual-clock',
  'transports/zmq/zmq-transport': 'node/transports/zmq/zmq-transport',
}

/**
 * The package that is copied into `dist`. Its `main` file is UMD, whose imports esbuild and ncc do
 * not follow, so as a dependency it would break the bundles of applications.
 */
const INLINED = 'jsonc-parser'

/** Tells by its own file name whether an application has bundled the library. */
const LIBRARY_FOLDER = 'testing/library-folder'
/** Has the dynamic imports of the core, which would make tsx rewrite all of it. */
const LAZY_MODULES = 'node/lazy-modules'

/**
 * @param {string} root the folder of the repository
 * @param {readonly string[]} entries the public entry points, as paths in `src` without extension
 */
export async function bundle(root, entries) {
  const src = join(root, 'src')
  const fileOf = (/** @type {string} */ name) => join(src, `${name}.ts`)
  /** The folders of those modules that find other files by their own URL. */
  const requiredFolders = (/** @type {readonly string[]} */ ids) =>
    ids
      .filter((id) => isAbsolute(id) && /^(?! *\/?\*)[^"\n]*import\.meta\.url/m.test(read(id)))
      .map((id) => posix.dirname(relative(src, id).replaceAll(sep, '/')))
  /** @type {Set<string> | undefined} */
  let core
  /** What `rx-cluster --version` loads. @type {Set<string> | undefined} */
  let program
  const { output } = await build({
    cwd: root,
    input: Object.fromEntries(
      [...[...entries, ...WORKERS].map((name) => [name, name]), ...Object.entries(FOR_TOOLS)].map(
        ([name, source = '']) => [name, fileOf(source)],
      ),
    ),
    platform: 'node',
    tsconfig: join(root, 'tsconfig.build.json'),
    transform: { target: 'node20.19' },
    external: (specifier) =>
      !specifier.startsWith('.') && !isAbsolute(specifier) && specifier !== INLINED,
    resolve: { mainFields: ['module'] },
    preserveEntrySignatures: 'strict',
    // The bundle runs what the source runs, which is what most tests import.
    treeshake: false,
    checks: { pluginTimings: false },
    onLog: (level, log, handle) => handle(level === 'warn' ? 'error' : level, log),
    output: {
      dir: join(root, 'dist'),
      keepNames: true,
      minify: false,
      minifyInternalExports: false,
      comments: { jsdoc: false },
      banner: ({ moduleIds }) => (moduleIds.some(isInlined) ? licenceOf(INLINED) : ''),
      chunkFileNames: ({ moduleIds }) => `${requiredFolders(moduleIds)[0] ?? 'chunks'}/[name].js`,
      codeSplitting: {
        groups: [
          {
            name: posix.basename(LAZY_MODULES),
            test: (id) => id === fileOf(LAZY_MODULES),
            priority: 1,
          },
          {
            // Keeps the few modules that the program needs at its start out of the core.
            name(id, graph) {
              core ??= staticImportsOf(fileOf('index'), graph)
              program ??= staticImportsOf(fileOf('cli/main'), graph)
              return core.has(id) && program.has(id) ? 'base' : null
            },
            priority: 1,
          },
          {
            name(id, graph) {
              core ??= staticImportsOf(fileOf('index'), graph)
              if (id === fileOf(LIBRARY_FOLDER)) return posix.basename(LIBRARY_FOLDER)
              return core.has(id) ? 'core' : null
            },
          },
        ],
      },
    },
  })
  for (const chunk of output) {
    if (chunk.type !== 'chunk') continue
    const other = requiredFolders(chunk.moduleIds).find(
      (one) => one !== posix.dirname(chunk.fileName),
    )
    if (other !== undefined) {
      throw new Error(
        `${chunk.fileName} has a module that needs its own URL to be in dist/${other}`,
      )
    }
  }
}

/**
 * Bundles an entry point for browsers, without the helpers that the others share: those need Node.js.
 *
 * @param {string} root
 * @param {string} entry
 */
export async function bundleAlone(root, entry) {
  await build({
    input: join(root, 'src', `${entry}.ts`),
    platform: 'browser',
    transform: { target: 'es2020' },
    onLog: (level, log, handle) => handle(level === 'warn' ? 'error' : level, log),
    output: { file: join(root, 'dist', `${entry}.js`), comments: { jsdoc: false } },
  })
}

/**
 * Returns the modules that load before `entry` runs.
 *
 * @param {string} entry
 * @param {import('rolldown').ChunkingContext} graph
 */
function staticImportsOf(entry, graph) {
  const reached = new Set([entry])
  for (const id of reached) {
    for (const imported of graph.getModuleInfo(id)?.importedIds ?? []) reached.add(imported)
  }
  reached.delete(entry)
  return reached
}

/** @param {string} id the path of a module */
function isInlined(id) {
  return id.split(sep).includes(INLINED)
}

/** Returns a comment with the licence of a package, which bundlers keep. @param {string} name */
function licenceOf(name) {
  return `/*! ${name}\n\n${read(fileURLToPath(import.meta.resolve(`${name}/LICENSE.md`)))}*/`
}

/** @param {string} file */
function read(file) {
  return readFileSync(file, 'utf8')
}
