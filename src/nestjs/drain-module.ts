/**
 * On a signal, and in a hybrid application, Nest closes its servers only after `onModuleDestroy`,
 * where providers close their databases. This module drains the servers before any such hook.
 */
import type { DynamicModule, InjectionToken, OnModuleDestroy } from '@nestjs/common'
import { ModulesContainer } from '@nestjs/core'
import { usersOf } from './node-users.ts'

// oxlint-disable-next-line typescript/no-extraneous-class -- Nest identifies a module by a class
class ClusterDrainModule {}

/** Returns the module that drains the servers of an injected node. */
export function drainModule(nodeToken: InjectionToken): DynamicModule {
  const useFactory = (node: object, modules: ModulesContainer): OnModuleDestroy => {
    // Nest destroys modules in the order of their distance from the root.
    for (const one of modules.values()) if (one.metatype === ClusterDrainModule) one.distance = -1
    return {
      onModuleDestroy: () => Promise.all([...usersOf(node).servers].map((one) => one.close())),
    }
  }
  return {
    module: ClusterDrainModule,
    providers: [{ provide: 'drain', inject: [nodeToken, ModulesContainer], useFactory }],
  }
}
