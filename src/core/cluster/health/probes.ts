/** Chooses the peers that a node probes, and accumulates their round trips (docs/internals/slow-nodes.md). It is pure. */
import type { NodeId } from '../../../base/ids.js';
import type { RoundTrips } from './health-messages.js';

export const PROBED_PEERS = 2;
/** This exceeds TCP's shortest retransmission timeout. */
const REPEAT_MS = 500;

/** Returns a node of each of the next machines on a ring. Only one end probes a link (see `maySend`). */
export function probedPeers(self: NodeId, members: readonly NodeId[], machineOf: (node: NodeId) => string): NodeId[] {
  const nodes = [...new Set(members)].sort();
  const machines = [...new Set(nodes.map(machineOf))];
  const nodesAt = (index: number): NodeId[] =>
    nodes.filter((node) => machineOf(node) === machines[index % machines.length]);
  const index = machines.indexOf(machineOf(self));
  const worker = nodesAt(index).indexOf(self);
  const count = Math.floor((machines.length - (index < machines.length / 2 ? 0 : 1)) / 2);
  return Array.from({ length: Math.min(PROBED_PEERS, count) }, (_, i) => nodesAt(index + i + 1)).flatMap(
    (peers) => peers[worker % peers.length] ?? [],
  );
}

export class ProbedLink {
  readonly nodeId: NodeId;
  /** The number of probes in this round. Read-only for other classes. */
  sent = 0;
  private minMs = Infinity;
  private maxMs = 0;
  private isUnpadded = true;
  private lastSentMs = 0;
  /** The time of the first probe since the last echo. */
  private waitingSinceMs: number | undefined;
  /** A peer that joins or restarts cannot answer until it knows this node and has connected to it. */
  private hasAnswered = false;

  constructor(nodeId: NodeId) {
    this.nodeId = nodeId;
  }

  /** A further packet would reveal a loss to TCP, and shorten the delay that a lone request suffers. */
  maySend(nowMs: number): boolean {
    return this.waitingSinceMs === undefined || nowMs - this.lastSentMs >= REPEAT_MS;
  }

  onSent(nowMs: number): void {
    this.lastSentMs = nowMs;
    this.sent++;
    this.waitingSinceMs ??= nowMs;
  }

  onEcho(sentMs: number, nowMs: number, isPadded = false): void {
    // An echo may be meant for an earlier process, which had another clock.
    if (sentMs > nowMs) return;
    this.hasAnswered = true;
    if (isPadded) this.isUnpadded = false;
    this.waitingSinceMs = undefined;
    this.minMs = Math.min(this.minMs, nowMs - sentMs);
    this.maxMs = Math.max(this.maxMs, nowMs - sentMs);
  }

  /**
   * Ends a round. Returns undefined if nothing was measured.
   * @param isOnProbation Whether an end is excluded, in which case even the first probe must be answered.
   */
  take(nowMs: number, isOnProbation = false): RoundTrips | undefined {
    const { nodeId, minMs, isUnpadded, waitingSinceMs } = this;
    const maxMs = Math.max(this.maxMs, nowMs - (waitingSinceMs ?? nowMs));
    [this.sent, this.minMs, this.maxMs, this.isUnpadded] = [0, Infinity, 0, true];
    if (!this.hasAnswered && !isOnProbation) return undefined;
    return maxMs === 0 ? undefined : { nodeId, minMs: Math.min(minMs, maxMs), maxMs, isUnpadded };
  }
}
