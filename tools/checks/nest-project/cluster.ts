import { ClusterModule } from 'rx-cluster/nestjs'

export const cluster = ClusterModule.forRoot({
  config: 'cluster.json',
  pid: Number(process.env.NODE_PID),
})
