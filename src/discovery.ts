/**
 * Streams of the members of a cluster, for `node.peers`.
 * @module rx-cluster/discovery
 */
export { configFile, type ConfigFileOptions } from './discovery/config-file.ts'
export { dns, type DnsOptions, type DnsRecord } from './discovery/dns.ts'
export type { DnsResolver, SrvRecord } from './discovery/dns-resolver.ts'
export { fixed } from './discovery/fixed.ts'
export { ipv4Address, ipv4Pid } from './discovery/ipv4-pid.ts'
export { ordinalPid } from './discovery/ordinal-pid.ts'
export { seeds, type AskingNode, type SeedsOptions } from './discovery/seeds.ts'
export { steady, type SteadyOptions } from './discovery/steady.ts'
export { union } from './discovery/union.ts'
