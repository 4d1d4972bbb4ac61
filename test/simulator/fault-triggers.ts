/**
 * Lets faults strike just after a certain kind of request or log command, at a node that is involved in it. Faults at
 * random times almost never hit the millisecond in which a rare operation is half done.
 *
 * Each run ranks all kinds at random, and a trigger is the best one that has occurred so far. Half of the faults have a
 * ranking of their own. Half of the triggers first clog some links, so that the members are at different stages of the
 * operation when the fault strikes (as in FoundationDB's simulation).
 */
import type { Prng } from '../../src/base/prng.js';
import type { SimNode } from './node.js';
import type { World } from './world.js';

/** A fault strikes anyway after this time. */
const MAX_WAIT_MS = 1_500;
/** The delays cover the way of a message, a commit and its notice. */
const DELAYS_MS = [0, 0, 0.2, 1, 3, 12];
/** Shorter than any timeout. */
const CLOG_MS = 40;
/** Nearly every entry has one of these. */
const COMMON = /^ecc command (open|put|remove)$/;

export class FaultTriggers {
  private readonly world: World;
  private readonly ranks = new Map<string, number>();
  private waits = 0;

  constructor(world: World) {
    this.world = world;
  }

  /** Whether a fault waits for its trigger. Others are dropped meanwhile, because many operations need whole groups. */
  get isWaiting(): boolean {
    return this.world.kinds.onKind !== undefined;
  }

  /** @param strike Is called without a node if the trigger has not occurred in time. */
  wait(prng: Prng, strike: (victim: SimNode | undefined) => void): void {
    const { kinds, time, nodes, trace, mode } = this.world;
    const wait = ++this.waits;
    const ranking = prng.chance(1, 2) ? wait : 0;
    const trigger = (): string | undefined =>
      [...kinds.all].sort((a, b) => this.rankOf(a, ranking) - this.rankOf(b, ranking))[0];
    let known = { count: 0, trigger: trigger() };
    kinds.onKind = (kind, hosts) => {
      if (known.count !== kinds.all.size) known = { count: kinds.all.size, trigger: trigger() };
      if (kind !== known.trigger || hosts.length === 0) return;
      kinds.onKind = undefined;
      const host = prng.pick(prng.chance(1, 2) ? hosts.slice(0, 1) : hosts);
      trace.record(time.nowMs, host, 'trigger', kind);
      const clogs = prng.chance(1, 2);
      if (clogs) mode.clog?.(hosts, CLOG_MS, prng);
      time.after(clogs ? prng.below(CLOG_MS) : prng.pick(DELAYS_MS), () =>
        strike(nodes.find((node) => node.host === host)),
      );
    };
    time.after(MAX_WAIT_MS, () => {
      if (wait !== this.waits || !this.isWaiting) return;
      kinds.onKind = undefined;
      strike(undefined);
    });
  }

  /** Log commands are preferred, because a fault during one concerns all members. */
  private rankOf(kind: string, ranking: number): number {
    const name = `trigger ${ranking}: ${kind}`;
    const weight = kind.startsWith('ecc command') && !COMMON.test(kind) ? 6 : 1;
    const rank = this.ranks.get(name) ?? this.world.draw.stream(name).below(1_000_000) / weight;
    this.ranks.set(name, rank);
    return rank;
  }
}
