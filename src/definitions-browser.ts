/** `rx-cluster/definitions` outside Node.js. */
export * from './services/requests/browser-definitions.ts'
