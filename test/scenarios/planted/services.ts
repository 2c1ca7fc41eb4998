/** The async services, each correct or with one planted bug. */
import type { Scenario } from '../../../src/testing.ts'
import { PRICES_BUGS, pricesScenario } from './prices.ts'
import { SHOP_BUGS, shopScenario } from './shop.ts'

interface Service {
  readonly bugs: readonly string[]
  scenarioOf(bug?: string): Scenario
}

export const SERVICES: Readonly<Record<string, Service>> = {
  shop: { bugs: SHOP_BUGS, scenarioOf: shopScenario },
  prices: { bugs: PRICES_BUGS, scenarioOf: pricesScenario },
}
