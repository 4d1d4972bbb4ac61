/** Who is connected to a node, and from where. Pure. */

/** Connections of one kind from one machine by one user. */
export interface ConnectedClients {
  /** The address of the machine. */
  readonly from: string;
  /** How they speak: gRPC, Redis or Redis Cluster. */
  readonly protocol: string;
  /** Empty where nobody is asked who he is. */
  readonly user: string;
  readonly connections: number;
  /** Of these, those that listen to channels. */
  readonly listening: number;
}

export type Connected = Omit<ConnectedClients, 'connections'>;

/** The most connections first. */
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
