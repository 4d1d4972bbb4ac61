/** The network between the nodes of a locally spawned cluster, used to inject link faults. */
import type { LinkCondition } from './link-flow.js';
import type { NodeAddresses } from './node-addresses.js';

export interface ClusterNetwork {
  /** Returns the host on which node `number` (1-based) listens and the host at which other nodes reach it. */
  hostsOf(number: number): Pick<NodeAddresses, 'host' | 'advertisedHost'>;
  /**
   * Called once, before the first node starts.
   * @param pids Returns the process ids of the running nodes, by node id.
   */
  open(addresses: readonly NodeAddresses[], pids: () => ReadonlyMap<string, number>): Promise<void>;
  /** Returns the command line that starts a node at its location in the network. */
  commandAt(nodeId: string, command: readonly string[]): readonly string[];
  /** Sets the condition for all further traffic from `from` to `to`, whichever side opened the connection. */
  set(from: string, to: string, condition: LinkCondition): Promise<void>;
  /**
   * Closes all connections between two nodes, like a firewall that loses its state. They may be reopened.
   * @returns The number of connections closed.
   */
  reset(one: string, other: string): number;
  /** Called after the last node has exited. */
  close(): Promise<void>;
}
