/** The `rx-cluster/definitions` entry point for runtimes other than Node.js. */
export * from './services/requests/browser-definitions.ts'
