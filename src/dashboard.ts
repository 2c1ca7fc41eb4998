/**
 * Lets `rx-cluster dashboard` watch a node.
 * @module rx-cluster/dashboard
 */
export { type DashboardOptions, serveDashboard } from './dashboard/serve-dashboard.ts'
