/** Chooses the forwarding links and sessions to close. Their keepalives would grow with the number of nodes. */

/** A connection is idle once it has had no request for this long. */
export const IDLE_TIMEOUT_MS = 30_000;
/** So many idle connections of each kind stay open until another is opened, which is all of them among five nodes. */
export const KEPT_IDLE = 4;

/** Returns the idle connections, except for the `kept` most recently used of them. */
export function idleConnections<Connection>(
  connections: readonly Connection[],
  idleMsOf: (connection: Connection) => number,
  kept: number,
): readonly Connection[] {
  const idle = connections.filter((connection) => idleMsOf(connection) > IDLE_TIMEOUT_MS);
  return idle.sort((a, b) => idleMsOf(a) - idleMsOf(b)).slice(kept);
}
