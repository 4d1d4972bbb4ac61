/**
 * Simulates the network between hosts. It delivers each packet late, twice or never, and does not interpret its
 * contents. Cuts are per direction, so a partition may be asymmetric.
 */
import type { Prng } from '../../src/base/prng.js';
import type { FaultCounts } from './fault-counts.js';
import type { NetworkParameters } from './scenario/network-parameters.js';
import type { VirtualTime } from './virtual-time.js';

/** `datagram`: may be lost, doubled and reordered. `call`: a request or an answer, which may be lost. */
export type PacketKind = 'datagram' | 'call';

export class Network {
  /** By host, the additional delay of its messages of a given size (gray-faults.ts). */
  readonly degraded = new Map<string, (bytes: number) => number>();
  private readonly time: VirtualTime;
  private readonly prng: Prng;
  private readonly faults: FaultCounts;
  private parameters: NetworkParameters;
  /** The number of cuts on each direction "from>to". */
  private readonly cuts = new Map<string, number>();
  private readonly controlCuts = new Set<string>();
  /** The stalled directions, with their delayed packets. */
  private readonly stalls = new Map<string, (() => void)[]>();
  /** When the last packet of each ordered direction arrives. */
  private readonly lastArrivalMs = new Map<string, number>();

  constructor(time: VirtualTime, prng: Prng, parameters: NetworkParameters, faults: FaultCounts) {
    this.time = time;
    this.prng = prng;
    this.parameters = parameters;
    this.faults = faults;
  }

  cut(from: string, to: string): void {
    const direction = `${from}>${to}`;
    this.cuts.set(direction, (this.cuts.get(direction) ?? 0) + 1);
  }

  /** Removes one cut. */
  restore(from: string, to: string): void {
    const direction = `${from}>${to}`;
    const cuts = this.cuts.get(direction) ?? 0;
    if (cuts > 1) this.cuts.set(direction, cuts - 1);
    else this.cuts.delete(direction);
  }

  /** Delays all packets until `release`. */
  stall(from: string, to: string): void {
    const direction = `${from}>${to}`;
    if (!this.stalls.has(direction)) this.stalls.set(direction, []);
  }

  /** Delivers the delayed packets in order. */
  release(from: string, to: string): void {
    const direction = `${from}>${to}`;
    const held = this.stalls.get(direction) ?? [];
    this.stalls.delete(direction);
    for (const deliver of held) this.time.after(0, deliver);
  }

  /** Ends all cuts, stalls and losses. */
  heal(): void {
    this.degraded.clear();
    this.cuts.clear();
    this.controlCuts.clear();
    for (const direction of [...this.stalls.keys()]) {
      const [from = '', to = ''] = direction.split('>');
      this.release(from, to);
    }
    this.parameters = { ...this.parameters, lossPerMille: 0, duplicatePerMille: 0, straggleMs: 0, callLossPerMille: 0 };
  }

  get losesCalls(): boolean {
    return this.parameters.callLossPerMille > 0;
  }

  reaches(from: string, to: string): boolean {
    const direction = `${from}>${to}`;
    return !this.cuts.has(direction) && !this.controlCuts.has(direction);
  }

  /**
   * The same check for data links, which cuts of only this network do not affect. A packet either passes at once or not
   * at all.
   */
  passes(from: string, to: string): boolean {
    const direction = `${from}>${to}`;
    return !this.cuts.has(direction) && !this.stalls.has(direction);
  }

  /** Cuts one direction of this network, but not of the data links. */
  cutControl(from: string, to: string): void {
    this.controlCuts.add(`${from}>${to}`);
  }

  restoreControl(from: string, to: string): void {
    this.controlCuts.delete(`${from}>${to}`);
  }

  /** Returns whether both directions are open, as a connection needs. */
  connects(a: string, b: string): boolean {
    return this.reaches(a, b) && this.reaches(b, a);
  }

  /** Draws the latency of a packet. */
  delayMs(): number {
    const { minDelayMs, maxDelayMs } = this.parameters;
    return minDelayMs + ((maxDelayMs - minDelayMs) * this.prng.below(1000)) / 1000;
  }

  degradedMs(from: string, to: string, bytes = 0): number {
    return (this.degraded.get(from)?.(bytes) ?? 0) + (this.degraded.get(to)?.(bytes) ?? 0);
  }

  /** Draws how long it takes to notice that a peer is gone. */
  detectionMs(): number {
    return this.prng.between(1, this.parameters.maxDetectionMs);
  }

  /** Returns false if the packet is lost. `sentMs` is not in the past. */
  send(from: string, to: string, kind: PacketKind, sentMs: number, deliver: () => void, bytes = 0): boolean {
    if (!this.reaches(from, to)) return false;
    const departMs = sentMs + this.degradedMs(from, to, bytes);
    const { lossPerMille, duplicatePerMille, callLossPerMille } = this.parameters;
    if (kind === 'call') {
      if (this.rollFault('request or answer lost', callLossPerMille)) return false;
      this.arrive(from, to, departMs, deliver);
      return true;
    }
    if (this.rollFault('message lost', lossPerMille)) return false;
    this.arrive(from, to, departMs, deliver);
    if (this.rollFault('message doubled', duplicatePerMille)) this.arrive(from, to, departMs, deliver);
    return true;
  }

  private rollFault(fault: 'message lost' | 'message doubled' | 'request or answer lost', perMille: number): boolean {
    if (perMille === 0 || !this.prng.chance(perMille, 1000)) return false;
    this.faults.add(fault);
    return true;
  }

  private arrive(from: string, to: string, departMs: number, deliver: () => void): void {
    const { ordered, straggleMs, stragglePerMille } = this.parameters;
    let arrivalMs = departMs + this.delayMs();
    let late = false;
    if (straggleMs > 0 && this.prng.chance(stragglePerMille, 1000)) {
      this.faults.add('message delayed past others');
      arrivalMs += this.prng.between(1, straggleMs);
      late = true;
    } else if (ordered) {
      const direction = `${from}>${to}`;
      arrivalMs = Math.max(arrivalMs, this.lastArrivalMs.get(direction) ?? 0);
      this.lastArrivalMs.set(direction, arrivalMs);
    }
    this.time.at(arrivalMs, () => {
      // Messages in flight are lost in the partition, except stragglers, which are only delayed.
      if (!late && !this.reaches(from, to)) return;
      const held = this.stalls.get(`${from}>${to}`);
      if (held === undefined) deliver();
      else held.push(deliver);
    });
  }
}
