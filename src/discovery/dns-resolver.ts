/** Look-ups of DNS records, which a test or a simulation can replace. */
import { promises as system } from 'node:dns'
import { Observable, type ObservableInput, catchError, from, throwError } from 'rxjs'

/** The target of an SRV record. */
export interface SrvRecord {
  /** The host name of the target. */
  readonly name: string
  readonly port: number
}

/**
 * Resolves DNS names. Each method returns a Promise or, in a simulation, a single-value Observable.
 */
export interface DnsResolver {
  srv(name: string): ObservableInput<readonly SrvRecord[]>
  /** Returns the IPv4 addresses of a name, or its IPv6 addresses if it has no IPv4 address. */
  addresses(name: string): ObservableInput<readonly string[]>
}

/**
 * Asks the servers of the system, or those of `dns.setServers`, which replaces the functions of
 * `node:dns`. It does not read /etc/hosts.
 */
export const systemResolver: DnsResolver = {
  srv: (name) => query((resolver) => resolver.resolveSrv(name)),
  addresses: (name) =>
    query((resolver) => resolver.resolve4(name)).pipe(
      catchError((error: NodeJS.ErrnoException) =>
        // Only NODATA says that the name exists and has no IPv4 address.
        error.code === 'ENODATA'
          ? query((resolver) => resolver.resolve6(name))
          : throwError(() => error),
      ),
    ),
}

/** The shared resolver cannot be cancelled, and some versions of Node.js cache its answers. */
function query<T>(ask: (resolver: system.Resolver) => Promise<T>): Observable<T> {
  return new Observable((subscriber) => {
    const resolver = new system.Resolver()
    resolver.setServers(system.getServers())
    from(ask(resolver)).subscribe(subscriber)
    return () => resolver.cancel()
  })
}
