/**
 * Cuts nodes off from their peers until they have been removed from their groups, and no longer. Their clients still
 * reach them, so they log entries that cannot commit, roll those back, and return with what they have retained. A fault
 * of a random duration mostly ends before the removal, or long after it.
 */
import { inSyncMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { FaultContext } from '../fault-kinds.js';
import type { SimNode } from '../node.js';
import type { EccMode } from './ecc-mode.js';

const POLL_MS = 10;
/** The others may lack a majority, or the group may be unable to spare a member. */
const MAX_WAIT_MS = 2_000;

export function depose(mode: EccMode, { world, prng }: FaultContext, victim: SimNode): boolean {
  const { network, nodes, time } = world;
  const { net, oracle, map } = mode;
  const groups = map.groups.filter((group) => inSyncMember(group, victim.host) !== undefined);
  if (groups.length === 0 || map.m === 0) return false;
  // Sometimes the partitions of a group lose all their replicas at once.
  const { holders, acting } = prng.pick(groups);
  const parityHolders = holders.slice(acting.length).map(String);
  const hosts = prng.chance(1, 4) && 2 * parityHolders.length < nodes.length ? parityHolders : [victim.host];
  const victims = nodes.filter(({ host }) => hosts.includes(host));
  if (!oracle.mayStall(victims)) return false;
  const clearStall = oracle.markStalled(victims);
  for (const { proc } of victims.flatMap(({ host }) => mode.plane(host) ?? []))
    mode.states.watchRollbacks(proc, MAX_WAIT_MS);
  const restorers: (() => void)[] = [];
  // The replicas get none of the last entries, some of them, or all without being able to acknowledge them.
  const sendingPercent = prng.pick([0, 0, 50, 100]);
  for (const host of hosts) {
    for (const { host: peer } of nodes.filter((node) => !victims.includes(node))) {
      for (const [from, to] of [
        [host, peer],
        [peer, host],
      ] as const) {
        network.cutControl(from, to);
        restorers.push(() => network.restoreControl(from, to));
        if (from === host && prng.chance(sendingPercent, 100)) continue;
        net.cut(from, to);
        restorers.push(() => net.restore(from, to));
      }
    }
  }
  const untilMs = time.nowMs + MAX_WAIT_MS;
  const poll = (): void => {
    if (mode.isHealed) return clearStall();
    const isMember = mode.map.groups.some((group) => hosts.some((host) => inSyncMember(group, host) !== undefined));
    if (isMember && time.nowMs < untilMs) return void time.after(POLL_MS, poll);
    for (const restore of restorers) restore();
    clearStall();
  };
  poll();
  return true;
}
