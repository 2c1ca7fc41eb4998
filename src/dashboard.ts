/** `rx-cluster/dashboard`: lets `rx-cluster dashboard` watch a node. */
export { type DashboardOptions, serveDashboard } from './dashboard/serve-dashboard.ts'
