// @ts-check
/** The outside of a sample with server-sent events: nginx, light clients, and posts to the instances. */
import { get, request } from 'node:http'
import { createInterface } from 'node:readline'
import { openNginx } from '../../harness/nginx.js'

/** What a browser waits to reconnect, until a stream sets `retry`. */
const BROWSER_RETRY_MS = 3_000

/** @typedef {import('./fleet.js').Instance} Instance */
/** @typedef {import('./scenario.js').Front} Front */

/**
 * @param {import('./samples.js').Web} web
 * @param {import('./fleet.js').Fleet} fleet
 * @param {string[]} upstreams
 * @param {string} folder its files are served below /tab/
 * @returns {Promise<Front>}
 */
export async function openWebFront(web, fleet, upstreams, folder) {
  // A page cannot read the headers of an event stream, but it can read a cookie.
  const directives = `add_header set-cookie upstream=$upstream_addr;
    location /tab/ { alias ${folder}/; types { text/html html; text/javascript js; } }`
  const nginx = await openNginx(upstreams, directives)
  const origin = `http://127.0.0.1:${nginx.port}`
  let users = 0
  return {
    page: `${origin}${web.page}`,
    close: nginx.stop,
    untilServing: (instance) => fleet.untilListening(instance),
    senderOf: (id) => fleet.serving[id % fleet.serving.length],
    post: (instance, id) => post(web, instance, id),
    connect: (client) =>
      readEvents(`${origin}${web.events(`user-${++users}`)}`, web, fleet, client),
  }
}

/**
 * @param {import('./samples.js').Web} web @param {Instance} instance @param {number} id
 * @returns {Promise<boolean>} whether the instance has accepted the event
 */
function post(web, { host, port }, id) {
  const { path, body } = web.posting(id)
  const headers = { 'content-type': 'application/json' }
  const target = { host, port: web.hasOwnPort ? port + 1 : port, path }
  return new Promise((resolve) => {
    request({ ...target, method: 'POST', headers, agent: false })
      .on('response', (response) => resolve((response.resume().statusCode ?? 500) < 300))
      .on('error', () => resolve(false))
      .end(JSON.stringify(body))
  })
}

/**
 * Reads a stream, and reconnects as the sample's page does.
 *
 * @param {string} url
 * @param {import('./samples.js').Web} web
 * @param {import('./fleet.js').Fleet} fleet
 * @param {import('./ledger.js').Client} client
 * @returns {() => void} leaves
 */
function readEvents(url, web, fleet, client) {
  let retryMs = BROWSER_RETRY_MS
  /** @type {NodeJS.Timeout | undefined} */
  let reconnection
  let connection = connect()

  function connect() {
    return get(url, { agent: false })
      .on('response', read)
      .on('error', () => undefined)
      .on('close', () => {
        const waitMs = web.retryMs ?? retryMs
        client.closed(Date.now(), waitMs)
        if (client.leftMs < Infinity) return
        reconnection = setTimeout(() => (connection = connect()), waitMs)
      })
  }

  /** @param {import('node:http').IncomingMessage} input */
  function read(input) {
    if (input.statusCode !== 200) return void input.resume()
    client.opened(fleet.instanceBehind(`${input.headers['set-cookie']}`), Date.now())
    const lines = createInterface({ input }).on('error', () => undefined)
    lines.on('line', (line) => {
      if (line.startsWith('retry:')) retryMs = Number(line.slice('retry:'.length))
      else if (line === 'event: gap') client.toldOfGap(Date.now())
      else if (line.startsWith('data: {') && line.endsWith('}')) take(line.slice('data: '.length))
    })
  }

  /** @param {string} data */
  function take(data) {
    const id = web.idOf(JSON.parse(data))
    if (id !== undefined) client.heard(Number(id))
  }

  return () => {
    clearTimeout(reconnection)
    connection.destroy()
  }
}
