/**
 * Who goes on with the life of a process that was stopped (docs/replication.md, I29). Pure: the map and what the Raft leader has observed in.
 *
 * The *heir* of a member is a newer life of its node that has read from its disk all that the member held of the group when it ended. To the
 * others it is as if the member had only been paused. An heir gives its file up when it is put in, so that is done only when it is of use.
 *
 * Where there are too few of them, and journals that lack the last moments, the group goes back to these (I32). Members that have lived on are ahead
 * of them, and leave.
 */
import { type ClusterMap, type Group, type GroupMember, neededMembers } from './cluster-map.js';
import { isUndoDue, troubleOf } from './loss-plan.js';
import type { MapCommand, Succession } from './map-commands.js';
import {
  heirOf,
  isAlive,
  isSucceededBy,
  isTakenOut,
  leaseIsOver,
  lives,
  mayLeave,
  type Observations,
  readerOfJournal,
} from './observations.js';

/** As many times as a silence is borne: so long after the last heir the other nodes are waited for, who would have to learn if they came later. */
const PATIENCE = 10;

export function planResume(map: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const successions = successionsOf(group, observed);
  if (successions.length === 0) return undefined;
  const leasesRun = successions.some(({ member }) => !leaseIsOver(observed, group, member));
  if (leasesRun) return undefined;
  const needed = neededMembers(group, map.k);
  const living = group.inSync.filter((member) => lives(observed, member)).length;
  if (living < needed && mayMoreCome(successions, observed)) return undefined;
  if (living + successions.length < needed && !areSurvivors(map, group, observed)) return undefined;
  return { type: 'resume', group: group.id, epoch: group.epoch, successions };
}

/** Of a group for which `isUndoDue` holds. */
export function planUndo({ k }: ClusterMap, group: Group, observed: Observations): MapCommand | undefined {
  const successions = successionsOf(group, observed, readerOfJournal);
  const mayStillAnswer = group.inSync.some((member) => !mayLeave(observed, group, k, member));
  if (mayStillAnswer || mayMoreCome(successions, observed)) return undefined;
  return { type: 'undo', group: group.id, epoch: group.epoch, successions };
}

/** Whether what has been read from disks alone is enough for the group to go on. */
export function hasEnoughHeirs(group: Group, k: number, observed: Observations): boolean {
  return successionsOf(group, observed).length >= neededMembers(group, k) || isUndoDue(group, k, observed);
}

function successionsOf(group: Group, observed: Observations, find = heirOf): readonly Succession[] {
  return group.inSync.flatMap((member) => {
    const heir = find(observed, group, member);
    return heir === undefined ? [] : [{ member, heir }];
  });
}

function mayMoreCome(successions: readonly Succession[], observed: Observations): boolean {
  const { members, nodes, nowMs, timings } = observed;
  if (members.every((nodeId) => isAlive(observed, nodeId))) return false;
  const lastCameMs = Math.max(...successions.map(({ member }) => nodes.get(member.nodeId)?.sinceMs ?? 0));
  return nowMs - lastCameMs < PATIENCE * timings.heartbeatTimeoutMs;
}

/** Whether the group is lost and will not begin empty by a cold start: whoever declares the loss keeps what the heirs have. */
function areSurvivors({ groups, k }: ClusterMap, group: Group, observed: Observations): boolean {
  if (troubleOf(group, k, observed)?.isLost !== true) return false;
  const isNeverSucceeded = (member: GroupMember): boolean =>
    lives(observed, member) || (isTakenOut(observed, member.nodeId) && !isSucceededBy(observed, member));
  return groups.some(({ inSync }) => inSync.some(isNeverSucceeded));
}
