/** Summarises the clients connected to a node and where they come from. Pure. */

/** The connections that share a protocol, a machine and a user. */
export interface ConnectedClients {
  /** The address of the client's machine. */
  readonly from: string;
  /** The protocol: gRPC, Redis or Redis Cluster. */
  readonly protocol: string;
  /** The user name, or empty if authentication is off. */
  readonly user: string;
  readonly connections: number;
  /** The number of these connections that subscribe to channels. */
  readonly listening: number;
}

export type Connected = Omit<ConnectedClients, 'connections'>;

/** Groups the connections, and sorts the groups by descending count. */
export function countClients(all: readonly (Connected | ConnectedClients)[]): readonly ConnectedClients[] {
  const counts = new Map<string, ConnectedClients>();
  for (const client of all) {
    const { from, protocol, user } = client;
    const name = JSON.stringify([from, protocol, user]);
    const more = 'connections' in client ? client.connections : 1;
    const { connections = 0, listening = 0 } = counts.get(name) ?? {};
    counts.set(name, {
      from,
      protocol,
      user,
      connections: connections + more,
      listening: listening + client.listening,
    });
  }
  return [...counts.values()].sort((a, b) => b.connections - a.connections);
}
