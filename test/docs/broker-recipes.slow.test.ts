/** Runs the recipes of the NestJS and Socket.IO pages as they are printed, with the packed package and over TLS. */
import { execFileSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { io } from 'socket.io-client'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { parse } from 'yaml'
import { NameServer } from '../../tools/harness/name-server.js'
import { Program } from '../../tools/harness/program.js'
import { eventually, next } from '../socket-io/clients.ts'
import { absolute } from './documents.ts'
import { fencesOf } from './fences.ts'
import { createPackedProject } from './packed-project.ts'

const FENCES = ['integrations/nestjs', 'integrations/socket-io'].flatMap((name) => fencesOf(readFileSync(absolute(`docs/${name}.md`), 'utf8')))
const COMPOSE = parse(FENCES.find(({ info }) => info === 'yaml')!.body, { merge: true })
/** The second service of the Compose file. It places an order, and prints what it hears. */
const MAILER = `
import { Controller, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { EventPattern } from '@nestjs/microservices'
import { CLUSTER_NODE, ClusterServer } from 'rx-cluster/nestjs'
import { cluster } from './broker'
import { brokerProvider } from './broker.provider'

@Controller()
class Mailer {
  @EventPattern('order.placed')
  mail(order: { id: number }) { console.log('mail ' + order.id) }
}
@Module({ imports: [cluster], controllers: [Mailer], providers: [brokerProvider] })
class MailerModule {}

void NestFactory.create(MailerModule, { logger: ['error'] }).then(async (app) => {
  const node = app.get(CLUSTER_NODE)
  app.connectMicroservice({ strategy: new ClusterServer({ node, service: 'mailer' }) })
  await app.enableShutdownHooks().startAllMicroservices()
  console.log([...node.peers.value.values()][0].endpoint.slice(0, 3))
  app.get('BROKER').send('order.place', { id: 7 }).subscribe(console.log)
})`

const names = new NameServer()
/** The recipes use the default port, so each process gets a loopback address of its own. */
const network = `127.${randomInt(1, 250)}.${randomInt(1, 250)}`
let hosts = 0
let cwd: string
let nameServer: string

beforeAll(async () => {
  const commands = FENCES.filter(({ info }) => info === 'sh').flatMap(({ body }) => body.split('\n'))
  const argumentsOf = (start: string) => commands.filter((one) => one.startsWith(start)).map((one) => one.split(' ').slice(2))
  cwd = createPackedProject(['@nestjs/common', '@nestjs/core', '@types/node', ...argumentsOf('npm install').flat()])
  execFileSync(process.execPath, ['node_modules/rx-cluster/dist/cli/main.js', ...argumentsOf('npx rx-cluster')[0]!], { cwd })
  mkdirSync(join(cwd, 'src'))
  for (const { body } of FENCES) {
    const path = /^\/\/ (\S+)\n/.exec(body)?.[1]
    if (path !== undefined) writeFileSync(join(cwd, path), body)
  }
  names.cacheMs = 0
  nameServer = await names.start()
})
afterAll(async () => {
  await names[Symbol.asyncDispose]()
  rmSync(cwd, { recursive: true })
})

function start(file: string, aliases: string[], variables: Record<string, string>) {
  const host = `${network}.${++hosts}`
  for (const alias of aliases) names.addresses.set(alias, [...(names.addresses.get(alias) ?? []), host])
  const env = { ...variables, POD_IP: host, NAME_SERVER: nameServer }
  const program = new Program([process.execPath, '--import', absolute('tools/harness/use-name-server.js'), file], { cwd, env })
  onTestFinished(async () => void (await program.kill()))
  return program
}

it('the Nest services of the Compose file call and notify each other', { timeout: 180_000 }, async () => {
  writeFileSync(join(cwd, 'src/mailer.ts'), MAILER)
  const flags = '--module nodenext --types node --strict --skipLibCheck --experimentalDecorators --emitDecoratorMetadata --outDir dist'
  const tsc = [absolute('node_modules/typescript/bin/tsc'), ...flags.split(' '), 'src/orders.ts', 'src/mailer.ts']
  expect(await new Program([process.execPath, ...tsc], { cwd }).ended).toMatchObject({ out: '', code: 0 })
  const up = (name: string) => {
    const { command, networks, environment, secrets } = COMPOSE.services[name]
    const secret = environment.RX_CLUSTER_SECRET_FILE.replace(`/run/secrets/${secrets[0]}`, COMPOSE.secrets[secrets[0]].file)
    return start(command[1], networks.default.aliases, { ...environment, RX_CLUSTER_SECRET_FILE: secret })
  }
  const orders = up('orders')
  await orders.line((line) => line.includes('microservice successfully started'))
  const mailer = up('mailer')
  await mailer.until(() => mailer.lines[2])
  expect(mailer.lines.toSorted()).toEqual(['mail 7', 'placed', 'tls'])
  const endings = await Promise.all([orders, mailer].map((one) => one.kill('SIGTERM')))
  expect(endings.map(({ signal }) => signal)).toEqual(['SIGTERM', 'SIGTERM'])
})

it('the Socket.IO servers hear a worker, and count the lobby at SIGTERM', { timeout: 180_000 }, async () => {
  const env = { CLUSTER_DNS: 'chat', RX_CLUSTER_SECRET_FILE: 'cluster.secret' }
  async function visit(path: string) {
    const agent = Object.assign(new Agent(), { createConnection: () => connect(join(cwd, path)) })
    const client = io('http://127.0.0.1', { agent: agent as never, forceNew: true, reconnectionDelay: 50, transports: ['websocket'] })
    onTestFinished(() => void client.close())
    await next(client, 'connect')
    return client
  }
  const [leaving] = ['a.sock', 'b.sock'].map((PORT) => start('server.cjs', ['chat'], { ...env, PORT }))
  const clients = [await visit('a.sock'), await visit('b.sock')]
  let members: number | undefined
  clients[1]!.on('members', (count) => (members = count))
  // The servers have joined once a visitor of the first is reported at the second.
  await eventually(async () => {
    if (members !== 2) (await visit('a.sock')).close()
    expect(members).toBe(2)
  })
  const reports = Promise.all(clients.map((client) => next(client, 'report ready')))
  expect(await start('worker.cjs', ['chat'], env).ended).toMatchObject({ code: 0 })
  await reports
  expect(await leaving!.kill('SIGTERM')).toMatchObject({ code: 0 })
  await eventually(() => expect(members).toBe(1))
})

it('a Socket.IO server ends at SIGTERM beside an open handle and an unanswered request', { timeout: 60_000 }, async () => {
  const application = `
    setInterval(() => {}, 1_000)
    http.on('request', () => console.log('asked'))
    joining.then((node) => {
      node.closed.subscribe(() => console.log('closed'))
      console.log('joined')
    })`
  writeFileSync(join(cwd, 'busy.cjs'), readFileSync(join(cwd, 'server.cjs'), 'utf8') + application)
  const server = start('busy.cjs', ['busy'], { CLUSTER_DNS: 'busy', RX_CLUSTER_SECRET_FILE: 'cluster.secret', PORT: 'd.sock' })
  await server.line((line) => line === 'joined')
  connect(join(cwd, 'd.sock')).resume().write('GET / HTTP/1.1\r\nHost: chat\r\n\r\n')
  await server.line((line) => line === 'asked')
  expect(await server.kill('SIGTERM')).toMatchObject({ code: 0, out: 'joined\nasked\nclosed\n' })
})

it('a Socket.IO server whose join fails ends with the reason', async () => {
  const { ended } = start('server.cjs', [], { CLUSTER_DNS: 'chat', RX_CLUSTER_SECRET_FILE: 'missing.secret', PORT: 'c.sock' })
  expect(await ended).toMatchObject({ code: 1, err: expect.stringContaining('missing.secret') })
})
