/** A Nest gateway with the adapter of the manual, and an installation whose base class is missing. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { join, resolve } from 'node:path'
import { NestFactory } from '@nestjs/core'
import { IoAdapter } from '@nestjs/platform-socket.io'
import { SubscribeMessage, WebSocketGateway, WebSocketServer } from '@nestjs/websockets'
import { CLUSTER_NODE, ClusterModule } from 'rx-cluster/nestjs'
import { createAdapter } from 'rx-cluster/socket.io'
import type { Namespace, ServerOptions } from 'socket.io'
import { expect, it, onTestFinished } from 'vitest'
import { tempFolder } from '../../tools/harness/temp-folder.js'
import { QUIET, moduleOf } from '../nestjs/applications.ts'
import { connect, eventually } from './clients.ts'
import '../support/refuse-warnings.ts'

@WebSocketGateway({ namespace: 'chat' })
class Chat {
  @WebSocketServer() server!: Namespace

  @SubscribeMessage('say')
  say(_: unknown, text: string) {
    this.server.emit('said', text)
  }

  handleDisconnect() {
    this.server.emit('left')
  }
}

async function instance() {
  const module = moduleOf({ imports: [ClusterModule.forTesting({ cluster: 'chat' })], providers: [Chat] })
  const app = await NestFactory.create(module, QUIET)
  onTestFinished(() => app.close())
  class ClusterIoAdapter extends IoAdapter {
    override createIOServer(port: number, options?: ServerOptions) {
      const server = super.createIOServer(port, options)
      server.adapter(createAdapter(app.get(CLUSTER_NODE)))
      return server
    }
  }
  app.useWebSocketAdapter(new ClusterIoAdapter(app))
  await app.listen(0, '127.0.0.1')
  return { app, client: await connect((app.getHttpServer().address() as AddressInfo).port, '/chat') }
}

it('connects the gateways of two applications, until the shutdown of one has said goodbye', async () => {
  const [one, other] = [await instance(), await instance()]
  await eventually(async () => expect(await one.app.get(Chat).server.fetchSockets()).toHaveLength(2))
  one.client.emit('say', 'hello')
  await eventually(() => expect(other.client.heard).toHaveLength(1))
  await one.app.close()
  await eventually(() => expect(other.client.heard).toEqual([['said', 'hello'], ['left']]))
  expect(await other.app.get(Chat).server.fetchSockets()).toHaveLength(1)
})

it('names the version that it needs if socket.io-adapter has no base class', () => {
  const cwd = tempFolder()
  for (const name of ['dist', 'package.json']) cpSync(name, join(cwd, name), { recursive: true })
  mkdirSync(join(cwd, 'node_modules/socket.io-adapter'), { recursive: true })
  writeFileSync(join(cwd, 'node_modules/socket.io-adapter/index.js'), 'exports.Adapter = class {}')
  for (const name of ['rxjs', ...Object.keys(JSON.parse(readFileSync('package.json', 'utf8')).dependencies)]) {
    symlinkSync(resolve('node_modules', name), join(cwd, 'node_modules', name))
  }
  const program = `import { createNode } from 'rx-cluster'
    import { createAdapter } from 'rx-cluster/socket.io'
    createAdapter(await createNode({ peers: [{ pid: 1, endpoint: 'inproc://old' }] }, 1))`
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], { cwd })
  expect(`${stderr}`).toMatch(/TRANSPORT_UNAVAILABLE.*needs socket\.io-adapter 2\.5\.\d or later/)
})
