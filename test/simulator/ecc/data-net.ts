/**
 * Simulates the network between data ports. It shares the partitions, cuts and stalls of the control network, and adds
 * faults that affect only data links.
 */
import type { DataPeer } from '../../../src/core/cluster/view.js';
import type { Prng } from '../../../src/base/prng.js';
import type { GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import { CLUSTER_ISOLATION } from '../invariants.js';
import type { Network } from '../network.js';
import type { DataLinkParameters } from '../scenario/ecc-parameters.js';
import type { VirtualTime } from '../virtual-time.js';
import { DataConnection, type ConnectionEvents } from './data-connection.js';
import type { SimDataLinks } from './data-links.js';

export interface DataNetDeps {
  readonly time: VirtualTime;
  readonly network: Network;
  readonly prng: Prng;
  readonly parameters: DataLinkParameters;
  /** The last listener at each data address. */
  readonly listeners: Map<string, SimDataLinks>;
  /** Returns the host name that `network` uses for a data address. */
  hostAt(address: string): string;
  fail(invariant: string, details: string): void;
}

export class DataNet {
  readonly time: VirtualTime;
  readonly prng: Prng;
  readonly parameters: DataLinkParameters;
  private readonly deps: DataNetDeps;
  /** The number of cuts on each direction "from>to". */
  private readonly cuts = new Map<string, number>();

  constructor(deps: DataNetDeps) {
    this.deps = deps;
    this.time = deps.time;
    this.prng = deps.prng;
    this.parameters = deps.parameters;
  }

  /** A process listens on its data port. */
  listen(links: SimDataLinks): void {
    this.deps.listeners.set(links.address, links);
  }

  listener(address: string): SimDataLinks | undefined {
    const links = this.deps.listeners.get(address);
    return links?.thread.alive === true ? links : undefined;
  }

  connect(from: SimDataLinks, { nodeId, dataAddress }: DataPeer, events: ConnectionEvents): DataConnection {
    const { linkSelf } = from;
    const greeting = { ...linkSelf, clusterId: linkSelf.clusterId(), to: nodeId };
    const to = { address: dataAddress, host: this.deps.hostAt(dataAddress) };
    return new DataConnection({ net: this, from, to, greeting, events });
  }

  /** Cuts one direction, for data links only. Cuts may overlap. */
  cut(from: string, to: string): void {
    const direction = `${from}>${to}`;
    this.cuts.set(direction, (this.cuts.get(direction) ?? 0) + 1);
  }

  restore(from: string, to: string): void {
    const direction = `${from}>${to}`;
    const cuts = this.cuts.get(direction) ?? 0;
    if (cuts > 1) this.cuts.set(direction, cuts - 1);
    else this.cuts.delete(direction);
  }

  /** Removes a cut, so that frames in flight continue. */
  heal(): void {
    this.cuts.clear();
  }

  passes(from: string, to: string): boolean {
    return this.deps.network.passes(from, to) && !this.cuts.has(`${from}>${to}`);
  }

  delayMs(): number {
    const { minDelayMs, maxDelayMs } = this.parameters;
    return minDelayMs + ((maxDelayMs - minDelayMs) * this.prng.below(1000)) / 1000;
  }

  degradedMs(from: string, to: string): number {
    return this.deps.network.degradedMs(from, to);
  }

  /** Draws how long one end takes to notice a change of a connection. */
  detectionMs(): number {
    return this.deps.network.detectionMs();
  }

  /** Records a completed handshake. */
  onHandshakeDone(to: SimDataLinks, from: SimDataLinks): void {
    if (to.cluster === from.cluster) return;
    this.deps.fail(CLUSTER_ISOLATION, `data links of ${from.host} to ${to.host} of ${to.cluster}`);
  }

  /** Checks that a message arrives unchanged. */
  expectUnchanged(sent: Uint8Array, now: Uint8Array, from: GroupMember): void {
    const isSame = sent.length === now.length && sent.every((byte, i) => byte === now[i]);
    if (!isSame)
      this.deps.fail('I33: what is read is what was handed over, which does not change', `a message of ${from.nodeId}`);
  }
}
