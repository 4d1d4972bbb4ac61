/**
 * This module is the state machine of ecc mode. It applies map commands one by one in Raft log order, identically on
 * all nodes.
 *
 * I3: the state that a command was planned from is checked again here, with one guard per case. A command that fails a
 * guard has no effect, which callers detect by getting the same map object back. Every new epoch comes from
 * {@link reconfigure}, which also chooses the acting primaries and checks the group.
 */
import { assert } from '../../../base/assert.js';
import type { NodeId } from '../../../base/ids.js';
import { checkCode } from '../code-layout.js';
import { applyReshapeCommand, withoutDisturbedMigration } from '../reshape/apply-reshape.js';
import {
  type ClusterMap,
  departedMembers,
  FLOOR_STEP,
  groupOf,
  kOf,
  moreSevere,
  type Group,
  type GroupMember,
  inSyncMember,
  isFormer,
  type JoiningMember,
  membersOf,
  neededMembers,
  shardPositionOf,
  primaryOf,
  sameMember,
  UNDONE_VERSIONS,
} from './cluster-map.js';
import { type AttributedDeclaration, type MapCommand, SKIPPED_EPOCH } from './map-commands.js';
import { applyRestartCommand } from './planned-restarts.js';

/** The largest version floor. A version takes six bytes in a record. */
export const MAX_VERSION_FLOOR = 2 ** 48 - 1;

type CommandOf<Type extends MapCommand['type']> = Extract<MapCommand, { readonly type: Type }>;

/**
 * Returns the map after `command`, or the same object if the command has no effect.
 *
 * @param raftIndex The command's Raft index, which identifies a join attempt.
 */
export function applyMapCommand(map: ClusterMap, command: MapCommand, raftIndex: number): ClusterMap {
  switch (command.type) {
    case 'create-groups':
      return createGroups(map, command);
    case 'cold-start':
      return withoutDisturbedMigration(map, coldStart(map, command));
    case 'remove':
      return changeGroup(map, command, (group) => remove(group, command, kOf(group)));
    case 'renew':
      return changeGroup(map, command, (group) => renew(group, command, kOf(group)));
    case 'resume':
      return changeGroup(map, command, (group) => resume(group, command, kOf(group)));
    case 'forget-former':
      return changeGroup(map, command, (group) => removeFormer(group, command));
    case 'undo':
      return changeGroup(map, command, (group) => undo(group, command, kOf(group)));
    case 'join':
      return changeGroup(map, command, (group) => join(group, command, raftIndex));
    case 'begin-move':
      if (map.reshape !== undefined) return map;
      return changeGroup(map, command, (group) => beginMove(group, command, kOf(group), raftIndex));
    case 'stop-joining':
      return changeGroup(map, command, (group) => stopJoining(group, command));
    case 'promote':
      return changeGroup(map, command, (group) => promote(group, command, kOf(group)));
    case 'raise-floor':
      return changeGroup(map, command, (group) => raiseFloor(group, command));
    case 'accept-loss':
      return changeGroup(map, command, (group) => acceptLoss(group, command, kOf(group)));
    case 'salvage':
      return changeGroup(map, command, (group) => salvage(group, command, kOf(group)));
    case 'replace-holder':
      return changeGroup(map, command, (group) => replaceHolder(group, command, kOf(group)));
    case 'acknowledge-loss':
      return changeGroup(map, command, (group) => acknowledgeLoss(group, command));
    case 'begin-restart':
    case 'end-restart':
      return applyRestartCommand(map, command);
    default:
      return applyReshapeCommand(map, command);
  }
}

function changeGroup(map: ClusterMap, { group: id }: { readonly group: number }, change: (group: Group) => Group) {
  const group = groupOf(map, id);
  const isUnknownGroup = group === undefined;
  if (isUnknownGroup) return map;
  const changed = change(group);
  if (changed === group) return map;
  return withoutDisturbedMigration(map, { ...map, groups: map.groups.with(map.groups.indexOf(group), changed) });
}

function createGroups(map: ClusterMap, { k, m, groups, members }: CommandOf<'create-groups'>): ClusterMap {
  const isCreated = map.groups.length > 0;
  if (isCreated) return map;
  const isUnusable = groups.length === 0 || checkCode(k, m, k + m) !== undefined;
  if (isUnusable) return map;
  const hasDuplicateNode = hasDuplicates(members.map(({ nodeId }) => nodeId));
  if (hasDuplicateNode) return map;
  const isIncomplete = !groups.every(
    (holders) => holders.length === k + m && holders.every((id) => includesNode(members, id)),
  );
  if (isIncomplete) return map;
  const hasDuplicateHolder = groups.some(hasDuplicates);
  if (hasDuplicateHolder) return map;
  const created = groups.map((holders, id): Group => {
    const noLoss = { lossGeneration: 0, loss: 'none', logStarts: filled(k, 0), versionFloor: FLOOR_STEP } as const;
    const blank: Group = { id, holders, epoch: 0, inSync: [], joining: [], acting: [], ...noLoss };
    return reconfigure(blank, k, { inSync: members });
  });
  return { k, m, groups: created };
}

function includesNode(members: readonly GroupMember[], nodeId: NodeId): boolean {
  return members.some((member) => member.nodeId === nodeId);
}

function hasDuplicates(nodeIds: readonly NodeId[]): boolean {
  return new Set(nodeIds).size < nodeIds.length;
}

function remove(group: Group, { epoch, member, keepsCopy }: CommandOf<'remove'>, k: number): Group {
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const isOut = !group.inSync.some((other) => sameMember(other, member));
  if (isOut) return group;
  const leavesTooFew = group.inSync.length - 1 < k;
  if (leavesTooFew) return group;
  const former = [...formerWithout(group, member.nodeId), ...(keepsCopy === true ? [member] : [])];
  const inSync = group.inSync.filter((other) => !sameMember(other, member));
  return reconfigure(withFormer(group, former), k, { inSync });
}

function removeFormer(group: Group, { epoch, members }: CommandOf<'forget-former'>): Group {
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const namesUnknownMember = members.length === 0 || !members.every((member) => isFormer(group, member));
  if (namesUnknownMember) return group;
  return withFormer(group, group.former?.filter(({ nodeId }) => !includesNode(members, nodeId)) ?? []);
}

function withFormer({ former: _before, ...group }: Group, former: readonly GroupMember[]): Group {
  return former.length === 0 ? group : { ...group, former: byPosition(group, former) };
}

function formerWithout({ former = [] }: Group, nodeId: NodeId): readonly GroupMember[] {
  return former.filter((member) => member.nodeId !== nodeId);
}

function renew(group: Group, { epoch }: CommandOf<'renew'>, k: number): Group {
  const isOtherEpoch = epoch !== group.epoch;
  return isOtherEpoch ? group : reconfigure(group, k, {});
}

function resume(group: Group, command: CommandOf<'resume'>, k: number): Group {
  const { epoch, successions, former = group.former ?? [] } = command;
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const candidates = [...group.inSync, ...departedMembers(group)];
  const namesUnknownMember = !successions.every(({ member }) => candidates.some((other) => sameMember(other, member)));
  if (namesUnknownMember) return group;
  const succeeded = successions.map(({ member }) => member);
  const listsUnknownMember = !former.every(
    (member) => isFormer(group, member) || succeeded.some((other) => sameMember(other, member)),
  );
  if (listsUnknownMember) return group;
  const hasDuplicateNode = [succeeded, former].some((members) => hasDuplicates(members.map(({ nodeId }) => nodeId)));
  if (hasDuplicateNode) return group;
  const successors = successions.map(({ member, successor }) => ({ nodeId: member.nodeId, incarnation: successor }));
  const inSync = [...group.inSync.filter(({ nodeId }) => !includesNode(successors, nodeId)), ...successors];
  return reconfigure(withFormer(group, former), k, { inSync });
}

function undo(group: Group, { epoch, successions }: CommandOf<'undo'>, k: number): Group {
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const namesUnknownMember = !successions.every(({ member }) =>
    group.inSync.some((other) => sameMember(other, member)),
  );
  if (namesUnknownMember || hasDuplicates(successions.map(({ member }) => member.nodeId))) return group;
  const areTooFew = successions.length < neededMembers(group, k);
  if (areTooFew) return group;
  return reconfigure(withFormer(group, []), k, {
    inSync: successions.map(({ member, successor }) => ({ nodeId: member.nodeId, incarnation: successor })),
    joining: [],
    lossGeneration: group.lossGeneration + 1,
    loss: moreSevere(group.loss, 'undone'),
    undone: (group.undone ?? 0) + 1,
  });
}

function join(group: Group, { epoch, member, replaces, orphans }: CommandOf<'join'>, raftIndex: number): Group {
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const isNoHolder = !group.holders.includes(member.nodeId);
  if (isNoHolder) return group;
  const isInSync = inSyncMember(group, member.nodeId) !== undefined;
  if (isInSync) return group;
  const earlier = group.joining.find(({ nodeId }) => nodeId === member.nodeId);
  const replacesAnotherAttempt = (earlier?.joinIndex ?? 0) !== replaces;
  if (replacesAnotherAttempt) return group;
  const others = group.joining.filter((learner) => learner !== earlier);
  const joining = byPosition(group, [...others, { ...member, joinIndex: raftIndex, ...(orphans && { orphans }) }]);
  return withFormer({ ...group, joining }, formerWithout(group, member.nodeId));
}

/**
 * I17: a shard position moves only while no node is missing or learning, so that a move never coincides with a failure.
 */
function beginMove(group: Group, command: CommandOf<'begin-move'>, k: number, raftIndex: number): Group {
  const { epoch, member, position } = command;
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const isInvalidPosition = position >= group.holders.length;
  if (isInvalidPosition) return group;
  const hasPosition = shardPositionOf(group, member.nodeId) >= 0;
  if (hasPosition) return group;
  const isIncomplete = group.inSync.length < group.holders.length || group.joining.length > 0;
  if (isIncomplete) return group;
  const moving = { ...group, joining: [{ ...member, joinIndex: raftIndex, takes: position }] };
  assertGroup(moving, k);
  return moving;
}

function stopJoining(group: Group, command: CommandOf<'stop-joining'>): Group {
  const learner = learnerOf(group, command);
  const isAnotherAttempt = learner === undefined;
  if (isAnotherAttempt) return group;
  return { ...group, joining: group.joining.filter((other) => other !== learner) };
}

function promote(group: Group, command: CommandOf<'promote'>, k: number): Group {
  const isOtherEpoch = command.epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const learner = learnerOf(group, command);
  const isAnotherAttempt = learner === undefined;
  if (isAnotherAttempt) return group;
  const isStale = learner.orphans !== undefined;
  if (isStale) return group;
  const isUndeclared = !isDeclared(group, k, learner, command.declarations);
  if (isUndeclared) return group;
  const { nodeId, incarnation, takes } = learner;
  const replaced = takes === undefined ? undefined : group.holders[takes];
  return reconfigure(withFormer(group, formerWithout(group, replaced ?? nodeId)), k, {
    // I18: the old holder leaves in the same step in which the newcomer arrives.
    holders: takes === undefined ? group.holders : group.holders.with(takes, nodeId),
    inSync: [...group.inSync, { nodeId, incarnation }],
    joining: group.joining.filter((other) => other !== learner),
  });
}

function isDeclared(group: Group, k: number, learner: JoiningMember, by: readonly AttributedDeclaration[]): boolean {
  return positionsToDeclare(group, k, learner).every((position) =>
    by.some((declaration) => declares(declaration, group, position, learner)),
  );
}

function learnerOf(
  group: Group,
  { member, joinIndex }: { readonly member: GroupMember; readonly joinIndex: number },
): JoiningMember | undefined {
  return group.joining.find((learner) => sameMember(learner, member) && learner.joinIndex === joinIndex);
}

/**
 * Returns the positions whose primaries must declare a learner complete: its own for a data position, and all for a
 * parity position. Orphans have no primary that could.
 */
export function positionsToDeclare(group: Group, k: number, learner: JoiningMember): readonly number[] {
  const position = shardPositionOf(group, learner.nodeId);
  const held = position < k ? [position] : Array.from({ length: k }, (_, each) => each);
  return held.filter((each) => learner.orphans?.includes(each) !== true);
}

/** Returns whether the primary of `position` declares this attempt of `learner` complete in the group's epoch. */
export function declares(
  declaration: AttributedDeclaration,
  group: Group,
  position: number,
  learner: JoiningMember,
): boolean {
  const primary = primaryOf(group, position);
  return (
    declaration.group === group.id &&
    declaration.position === position &&
    declaration.epoch === group.epoch &&
    declaration.joinIndex === learner.joinIndex &&
    sameMember(declaration.learner, learner) &&
    primary !== undefined &&
    sameMember(declaration.by, primary)
  );
}

function raiseFloor(group: Group, { versionFloor }: CommandOf<'raise-floor'>): Group {
  const isNotHigher = versionFloor <= group.versionFloor;
  if (isNotHigher) return group;
  const exceedsMaxVersion = versionFloor > MAX_VERSION_FLOOR;
  if (exceedsMaxVersion) return group;
  return { ...group, versionFloor };
}

function coldStart(map: ClusterMap, { epochs, members }: CommandOf<'cold-start'>): ClusterMap {
  const { groups } = map;
  const emptied = groups.filter((_, i) => epochs[i] !== SKIPPED_EPOCH);
  const hasEpochMismatch =
    epochs.length !== groups.length || groups.some(({ epoch }, i) => ![epoch, SKIPPED_EPOCH].includes(epochs[i] ?? -1));
  if (hasEpochMismatch) return map;
  const hasDuplicateNode = hasDuplicates(members.map(({ nodeId }) => nodeId));
  if (hasDuplicateNode) return map;
  const memberMayReturn = !groups.every((group) => isSucceeded(group, members));
  if (memberMayReturn) return map;
  const startsWithTooFew = emptied.some(
    (group) => group.holders.filter((id) => includesNode(members, id)).length < kOf(group),
  );
  if (startsWithTooFew) return map;
  return {
    ...map,
    groups: groups.map((group, i) =>
      epochs[i] === SKIPPED_EPOCH
        ? group
        : reconfigure(withFormer(group, []), kOf(group), {
            inSync: members,
            joining: [],
            lossGeneration: group.lossGeneration + 1,
            loss: moreSevere(group.loss, 'began-empty'),
            logStarts: filled(kOf(group), group.versionFloor),
            versionFloor: Math.min(group.versionFloor + FLOOR_STEP, MAX_VERSION_FLOOR),
          }),
    ),
  };
}

/** Returns whether `members` names a different incarnation for every in-sync node. */
export function isSucceeded(group: Group, members: readonly GroupMember[]): boolean {
  return group.inSync.every(({ nodeId, incarnation }) =>
    members.some((member) => member.nodeId === nodeId && member.incarnation !== incarnation),
  );
}

function salvage(group: Group, { epoch, survivors }: CommandOf<'salvage'>, k: number): Group {
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const inSync = group.inSync.filter((member) => survivors.some((other) => sameMember(other, member)));
  const namesUnknownMember = inSync.length !== survivors.length;
  if (namesUnknownMember) return group;
  const isNoLoss = inSync.length >= neededMembers(group, k);
  if (isNoLoss || !hasParityHolder(group, k, inSync)) return group;
  return reconfigure(withFormer(group, []), k, { inSync, joining: [], isSalvaging: true });
}

function hasParityHolder({ holders }: Group, k: number, members: readonly GroupMember[]): boolean {
  return members.some(({ nodeId }) => holders.indexOf(nodeId) >= k);
}

function withoutSalvage({ isSalvaging: _before, ...group }: Group): Group {
  return group;
}

/** Returns the learners that the command rolls back to, or undefined if that rollback is not allowed (I62). */
function restoredBy(
  group: Group,
  { survivors, rollBack }: CommandOf<'accept-loss'>,
  k: number,
): readonly GroupMember[] | undefined {
  if (rollBack === undefined) return [];
  const learners = group.joining.filter(({ joinIndex }) => rollBack.joinIndexes.includes(joinIndex));
  const isAnotherAttempt = learners.length !== rollBack.joinIndexes.length;
  const mixesCopies = learners.length > 1 && hasParityHolder(group, k, learners);
  const isOrphan = (position: number): boolean =>
    !membersOf(group, k, position).some(({ nodeId }) => includesNode(survivors, nodeId));
  const areReady = learners.every(
    (learner) => learner.orphans?.every(isOrphan) === true && isDeclared(group, k, learner, rollBack.declarations),
  );
  if (isAnotherAttempt || mixesCopies || !areReady) return undefined;
  return learners.map(({ nodeId, incarnation }) => ({ nodeId, incarnation }));
}

function acceptLoss(group: Group, command: CommandOf<'accept-loss'>, k: number): Group {
  const { epoch, survivors, emptyMembers } = command;
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const hasDuplicateNode = hasDuplicates([...survivors, ...emptyMembers].map(({ nodeId }) => nodeId));
  if (hasDuplicateNode) return group;
  const namesUnknownMember = !survivors.every((member) => group.inSync.some((other) => sameMember(other, member)));
  if (namesUnknownMember) return group;
  // If all members stay, only shards are lost.
  const isNoLoss = survivors.length >= neededMembers(group, k) && survivors.length < group.inSync.length;
  if (isNoLoss) return group;
  const restored = restoredBy(group, command, k);
  if (restored === undefined) return group;
  const remaining = [...survivors, ...restored];
  const retainsIndexes = hasParityHolder(group, k, remaining);
  const restartsEmpty = (nodeId: NodeId): boolean => !retainsIndexes && !includesNode(remaining, nodeId);
  const dataHolders = group.holders.slice(0, k);
  const hasWrongEmptyMember =
    emptyMembers.length !== dataHolders.filter(restartsEmpty).length ||
    !emptyMembers.every(({ nodeId }) => dataHolders.includes(nodeId) && restartsEmpty(nodeId));
  if (hasWrongEmptyMember) return group;
  const { versionFloor } = group;
  return reconfigure(withFormer(withoutSalvage(group), []), k, {
    inSync: [...remaining, ...emptyMembers],
    ...(restored.length > 0 && { undone: (group.undone ?? 0) + Math.ceil(versionFloor / UNDONE_VERSIONS) }),
    joining: [],
    lossGeneration: group.lossGeneration + 1,
    loss: 'declared',
    logStarts: group.logStarts.map((start, position) => {
      const holder = dataHolders[position];
      return holder !== undefined && restartsEmpty(holder) ? versionFloor : start;
    }),
    versionFloor: emptyMembers.length === 0 ? versionFloor : Math.min(versionFloor + FLOOR_STEP, MAX_VERSION_FLOOR),
  });
}

function replaceHolder(group: Group, { epoch, holder, by }: CommandOf<'replace-holder'>, k: number): Group {
  const isOtherEpoch = epoch !== group.epoch;
  if (isOtherEpoch) return group;
  const position = group.holders.indexOf(holder);
  const isNoHolder = position < 0;
  if (isNoHolder) return group;
  const isStillMember = [...group.inSync, ...group.joining].some(({ nodeId }) => nodeId === holder);
  if (isStillMember) return group;
  const isAlreadyHolder = group.holders.includes(by);
  if (isAlreadyHolder) return group;
  const replaced = withFormer({ ...group, holders: group.holders.with(position, by) }, formerWithout(group, holder));
  assertGroup(replaced, k);
  return replaced;
}

function acknowledgeLoss(group: Group, { lossGeneration }: CommandOf<'acknowledge-loss'>): Group {
  const isOtherLoss = lossGeneration !== group.lossGeneration;
  if (isOtherLoss || group.loss === 'none') return group;
  return { ...group, loss: 'none' };
}

function filled(k: number, index: number): readonly number[] {
  return Array.from({ length: k }, () => index);
}

/**
 * Starts a new epoch. Members of `inSync` that are not holders are dropped. A move is aborted if any holder is missing
 * (I17).
 */
function reconfigure(group: Group, k: number, changed: Partial<Group>): Group {
  const next = { ...group, ...changed, epoch: group.epoch + 1 };
  const inSync = byPosition(
    next,
    next.inSync.filter(({ nodeId }) => next.holders.includes(nodeId)),
  );
  const isComplete = inSync.length === next.holders.length;
  const joining = isComplete ? next.joining : next.joining.filter(({ takes }) => takes === undefined);
  const reconfigured = { ...next, inSync, joining, acting: chooseActing({ ...next, inSync }, k) };
  assertGroup(reconfigured, k);
  return inSync.length < k ? reconfigured : withoutSalvage(reconfigured);
}

function byPosition<Member extends GroupMember>(group: Group, members: readonly Member[]): readonly Member[] {
  const position = ({ nodeId }: GroupMember): number => group.holders.indexOf(nodeId);
  return members.toSorted((a, b) => position(a) - position(b));
}

/**
 * Chooses the acting primary for each data holder that is out of sync (docs/internals/replication.md). The choice is
 * made when the holder or the acting node leaves, and is kept until the holder is back, so that a partition changes its
 * primary no more often than necessary.
 *
 * Returns `acting` for the holders and in-sync set of `group`, given the previous acting nodes. An entry is null where
 * the holder is primary. An acting node that is still in sync stays. Any other is replaced by the in-sync parity holder
 * with the fewest such roles, with ties going to the lowest position. An entry is also null if no parity holder is in
 * sync, which only a loss can cause.
 */
function chooseActing(group: Omit<Group, 'epoch'>, k: number): readonly (NodeId | null)[] {
  const isInSync = (nodeId: NodeId): boolean => group.inSync.some((member) => member.nodeId === nodeId);
  const dataHolders = group.holders.slice(0, k);
  const candidates = group.holders.slice(k).filter(isInSync);
  const roles = new Map<NodeId, number>(candidates.map((nodeId) => [nodeId, 0]));
  const count = (nodeId: NodeId): number => roles.get(nodeId) ?? 0;

  const kept = dataHolders.map((holder, position) => {
    const before = group.acting[position] ?? null;
    return isInSync(holder) || before === null || !candidates.includes(before) ? null : before;
  });
  for (const nodeId of kept) if (nodeId !== null) roles.set(nodeId, count(nodeId) + 1);

  return dataHolders.map((holder, position) => {
    const keeps = kept[position] ?? null;
    if (keeps !== null || isInSync(holder) || candidates.length === 0) return keeps;
    const chosen = candidates.reduce((best, nodeId) => (count(nodeId) < count(best) ? nodeId : best));
    roles.set(chosen, count(chosen) + 1);
    return chosen;
  });
}

/** Throws InvariantViolation unless the group satisfies the invariants documented at its fields (cluster-map.ts). */
function assertGroup(group: Group, k: number): void {
  const { holders, inSync, joining, acting } = group;
  const nodes = [...inSync, ...joining].map(({ nodeId }) => nodeId);
  assert(new Set(holders).size === holders.length, 'a node holds one position of a group');
  assert(new Set(nodes).size === nodes.length, 'a node is listed once, in sync or joining');
  assert(
    inSync.every(({ nodeId }) => holders.includes(nodeId)),
    'an in-sync member is a holder',
  );
  assert(
    joining.every(({ nodeId }) => shardPositionOf(group, nodeId) >= 0),
    'a joining member has or takes a position',
  );
  const moves = joining.filter(({ takes }) => takes !== undefined);
  assert(
    moves.every(({ nodeId }) => !holders.includes(nodeId)),
    'a newcomer has no other position in the group',
  );
  assert(
    moves.length === 0 || (joining.length === 1 && inSync.length === holders.length),
    'a position moves only while all members are in sync and there is no other learner',
  );
  const former = (group.former ?? []).map(({ nodeId }) => nodeId);
  assert(
    !hasDuplicates(former) && former.every((nodeId) => holders.includes(nodeId) && !includesNode(joining, nodeId)),
    'each former member belongs to a different holder, which is not a learner',
  );
  assert(acting.length === k, 'every data position has an entry for its acting primary');
  assert(group.logStarts.length === k, 'every partition has a log start');
  assert(Math.max(...group.logStarts) < group.versionFloor, 'log indexes are not exhausted');
  acting.forEach((nodeId, position) => {
    if (nodeId === null) return;
    assert(inSyncMember(group, holders[position]) === undefined, 'an in-sync holder has no acting primary');
    assert(
      inSyncMember(group, nodeId) !== undefined && holders.indexOf(nodeId) >= k,
      'an acting primary is an in-sync parity holder',
    );
  });
}
