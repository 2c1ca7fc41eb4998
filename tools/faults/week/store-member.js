// @ts-check
/** A permanent member of the store. */
import { joinCluster } from 'rx-cluster'
import { fileStorage, openStore } from 'rx-cluster/raft'
import { serveCommands, settings } from '../../harness/child-commands.js'

const node = await joinCluster({ ...settings.join, pid: settings.pid })
openStore(node, { ...settings.store, storage: fileStorage(settings.folder) })
serveCommands({})
