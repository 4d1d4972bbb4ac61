/** Defines the kinds of faults, except those that affect single messages (network.ts). */
import type { Prng } from '../../src/base/prng.js';
import { majorityOf } from '../../src/core/cluster/view.js';
import type { FaultKind } from './fault-counts.js';
import type { SimNode } from './node.js';
import { readmit } from './readmission.js';
import type { World } from './world.js';

export interface FaultContext {
  readonly world: World;
  /** The random stream of this fault. */
  readonly prng: Prng;
  /** Runs `heal` after some time, unless everything is healed by then. */
  healLater(heal: () => void): void;
  /** Starts the node after some time, or at once when everything is healed. */
  startLater(node: SimNode): void;
}

export interface Fault {
  readonly fault: FaultKind;
  /** With `when it happens`, the code that triggers the fault counts it. A crash in a write needs a write. */
  readonly counted: 'here' | 'when it happens';
  /** Returns false if the fault cannot affect that victim now. */
  inject(context: FaultContext, victim: SimNode): boolean;
}

const fault = (fault: FaultKind, inject: Fault['inject']): Fault => ({ fault, counted: 'here', inject });

export const FAULTS: readonly Fault[] = [
  fault('connection broken', ({ prng }, { proc }) => proc?.transport.breakOne(prng) ?? false),
  fault('network split in two', (context) => {
    const hosts = allHosts(context.world);
    const side = hosts.filter(() => context.prng.chance(1, 2));
    return cutTemporarily(context, between(side, hosts));
  }),
  fault('link cut one way', (context, victim) => {
    const other = context.prng.pick(context.world.nodes);
    const toVictim = context.prng.chance(1, 2);
    if (other === victim) return false;
    return cutTemporarily(context, [toVictim ? [other.host, victim.host] : [victim.host, other.host]]);
  }),
  fault('node cut off', (context, victim) => {
    const others = context.world.nodes.filter((node) => node !== victim).map(({ host }) => host);
    const directions = between([victim.host], [...others, victim.host]);
    const variant = context.prng.below(3);
    if (variant === 0) return cutTemporarily(context, directions);
    return cutTemporarily(
      context,
      directions.filter(([from]) => (from === victim.host) === (variant === 1)),
    );
  }),
  fault('links of a node stalled', (context, victim) => {
    const { network, nodes } = context.world;
    const directions = between(
      [victim.host],
      nodes.map(({ host }) => host),
    );
    for (const [from, to] of directions) network.stall(from, to);
    context.healLater(() => {
      for (const [from, to] of directions) network.release(from, to);
    });
    return directions.length > 0;
  }),
  fault('node crashed', (context, victim) => {
    if (victim.proc === undefined) return false;
    victim.crash();
    context.startLater(victim);
    return true;
  }),
  { fault: 'crashed before a write', counted: 'when it happens', inject: (...args) => crashInWrite(...args, 'before') },
  { fault: 'crashed after a write', counted: 'when it happens', inject: (...args) => crashInWrite(...args, 'after') },
  fault('all nodes crashed', (context) => {
    if (!context.prng.chance(1, 3)) return false;
    for (const node of context.world.nodes) {
      node.crash();
      context.startLater(node);
    }
    return true;
  }),
  fault('node stopped cleanly', (context, victim) => {
    const { proc } = victim;
    if (proc === undefined) return false;
    victim.stop(() => context.startLater(victim));
    return true;
  }),
  fault('planned restart', (context, victim) => {
    if (victim.proc === undefined) return false;
    victim.leave(() => victim.start());
    return true;
  }),
  fault('disk lost', (context, victim) => {
    if (!mayLoseDisk(context.world, victim) || victim.beingReplaced) return false;
    victim.crash();
    victim.loseDisk();
    context.startLater(victim);
    return true;
  }),
  fault('node removed and admitted again', ({ world }, victim) => {
    if (!mayLoseDisk(world, victim) || victim.beingReplaced) return false;
    victim.beingReplaced = true;
    victim.hasBeenRemoved = true;
    void readmit(world, victim).then(() => {
      victim.beingReplaced = false;
    });
    return true;
  }),
  fault('disk slow', (context, victim) => {
    victim.disk.slowDown(context.prng.between(5, 100));
    context.healLater(() => victim.disk.recover());
    return true;
  }),
  fault('node paused', (context, victim) => pause(context, victim, 'both')),
  fault('main thread paused', (context, victim) => pause(context, victim, 'data')),
  fault('control thread paused', (context, victim) => pause(context, victim, 'control')),
  fault('clock jumped', ({ prng, world }, victim) => {
    const { maxClockJumpMs, maxDurationMs } = world.parameters.faults;
    const byMs = prng.between(-maxClockJumpMs, maxClockJumpMs);
    const jump = (ms: number): void => {
      victim.clock.jump(ms);
      if (victim.proc !== undefined) victim.proc.machine.steppedMs += ms;
    };
    jump(byMs);
    // Half of the clocks are corrected again, even if everything else is healed.
    if (prng.chance(1, 2)) world.time.after(prng.between(1, maxDurationMs), () => jump(-byMs));
    return true;
  }),
  fault('leader moved on request', ({ world }) => {
    const proc = world.leader()?.proc;
    if (proc === undefined) return false;
    proc.controlThread.post(() => proc.control.handOverLeadership());
    return true;
  }),
];

type Direction = readonly [from: string, to: string];

/** Returns nodes and clients, since a partition divides both. */
function allHosts(world: World): string[] {
  const clients = Array.from({ length: world.parameters.workload.clients }, (_, i) => `c${i + 1}`);
  return [...world.nodes.map(({ host }) => host), ...clients];
}

/** Every direction between the hosts of `side` and the others, both ways. */
function between(side: readonly string[], hosts: readonly string[]): Direction[] {
  const others = hosts.filter((host) => !side.includes(host));
  return side.flatMap((a) =>
    others.flatMap((b): Direction[] => [
      [a, b],
      [b, a],
    ]),
  );
}

function cutTemporarily(context: FaultContext, directions: readonly Direction[]): boolean {
  if (directions.length === 0) return false;
  const { network } = context.world;
  for (const [from, to] of directions) network.cut(from, to);
  context.healLater(() => {
    for (const [from, to] of directions) network.restore(from, to);
  });
  return true;
}

function crashInWrite(context: FaultContext, victim: SimNode, moment: 'before' | 'after'): boolean {
  if (victim.proc === undefined) return false;
  victim.disk.crashInNextWrite(moment, () => context.startLater(victim));
  return true;
}

export function pause(context: FaultContext, { proc }: SimNode, threads: 'both' | 'data' | 'control'): boolean {
  if (proc === undefined) return false;
  if (threads !== 'control') proc.dataThread.pause();
  if (threads !== 'data') proc.controlThread.pause();
  const { clocksPause, suspends } = context.world.parameters.ecc ?? {};
  if (threads === 'both' && clocksPause === true) proc.machine.stop();
  if (threads === 'both' && suspends === true) proc.machine.suspend();
  context.healLater(() => proc.resume());
  return true;
}

/**
 * Returns whether the cluster is guaranteed to tolerate the loss of the victim's disk. In every node's view, a majority
 * of the voters must keep their disks, in both halves during a membership change. Every node that lost its disk earlier
 * must have been replaced.
 */
export function mayLoseDisk(world: World, victim: SimNode): boolean {
  const intact = new Set<number>();
  for (const { disk } of world.nodes.filter((node) => node !== victim)) {
    const identity = disk.identity();
    if (identity?.clusterId !== undefined) intact.add(identity.raftId);
  }
  const leader = world.leader()?.proc?.control.status();
  if (leader === undefined) return false;
  const missing = world.nodes.filter(
    ({ disk, beingReplaced }) => beingReplaced || !leader.confState.voters.includes(disk.identity()?.raftId ?? 0),
  );
  // With so many nodes wiped, they could bootstrap a new cluster.
  if (missing.length + 1 > Math.floor((world.nodes.length - 1) / 2)) return false;
  return world.nodes.every(({ proc }) => {
    const status = proc?.control.status();
    if (status === undefined) return proc === undefined;
    const { voters, votersOutgoing } = status.confState;
    return [voters, votersOutgoing].every((half) => {
      const kept = half.filter((raftId) => intact.has(raftId)).length;
      return half.length === 0 || kept >= majorityOf(half.length);
    });
  });
}
