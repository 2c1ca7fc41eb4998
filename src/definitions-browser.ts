/** `rx-cluster/definitions` outside Node.js. */
export * from './requests/browser-definitions.ts'
