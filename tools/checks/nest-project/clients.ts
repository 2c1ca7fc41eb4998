import { ClientsModule } from '@nestjs/microservices'
import type { ClusterNode } from 'rx-cluster'
import { CLUSTER_NODE, ClusterClient } from 'rx-cluster/nestjs'

export const clients = ClientsModule.registerAsync([
  {
    name: 'MATH',
    inject: [CLUSTER_NODE],
    useFactory: (node: ClusterNode) => ({
      customClass: ClusterClient,
      options: { node, service: 'math' },
    }),
  },
])
