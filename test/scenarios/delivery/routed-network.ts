/** A simulated network whose addresses lead to one process, and later to another. */
import type { SimListener } from '../../../src/testing/simulation/network/sim-connection.ts'
import { SimNetwork } from '../../../src/testing/simulation/network/sim-network.ts'

/** Leads the addresses that peers know to the endpoints where nodes listen. */
export class RoutedNetwork extends SimNetwork {
  readonly routes = new Map<string, string>()

  override listenerAt(endpoint: string): SimListener | undefined {
    return super.listenerAt(this.routes.get(endpoint) ?? endpoint)
  }
}
