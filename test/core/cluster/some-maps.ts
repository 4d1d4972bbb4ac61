/** Test fixtures for the maps, groups and members of ecc mode. */
import fc from 'fast-check';
import { InvariantViolation } from '../../../src/base/assert.js';
import type { Incarnation, NodeId } from '../../../src/base/ids.js';
import { defaultGroups } from '../../../src/core/cluster/default-layout.js';
import { applyMapCommand } from '../../../src/core/cluster/map/apply-map-command.js';
import {
  EMPTY_MAP,
  LOSS_NOTICES,
  MIGRATION_PHASES,
  primaryOf,
  type ClusterMap,
  type Group,
  type GroupMember,
} from '../../../src/core/cluster/map/cluster-map.js';
import type { AttributedDeclaration, MapCommand } from '../../../src/core/cluster/map/map-commands.js';

export const node = (number: number): NodeId => `n${number}` as NodeId;
export const nodes = (count: number): NodeId[] => Array.from({ length: count }, (_, i) => node(i + 1));

/** Returns node n`number` in its first incarnation, or a later one. */
export const incarnationOf = (number: number, incarnation = 1): GroupMember => ({
  nodeId: node(number),
  incarnation: (100 * number + incarnation) as Incarnation,
});
export const incarnations = (count: number, incarnation = 1): GroupMember[] =>
  Array.from({ length: count }, (_, i) => incarnationOf(i + 1, incarnation));

/**
 * Returns a map with the default groups, with all members in their first incarnation. Group 0 has position i on node
 * n(i + 1).
 */
export function newMap(k: number, m: number, groupsPerNode = 1): ClusterMap {
  const groups = defaultGroups(nodes(k + m), k, m, groupsPerNode * (k + m));
  return applyMapCommand(EMPTY_MAP, { type: 'create-groups', k, m, groups, members: incarnations(k + m) }, 1);
}

export function groupOf(map: ClusterMap, id = 0): Group {
  const group = map.groups[id];
  if (group === undefined) throw new InvariantViolation('the map has that group');
  return group;
}

/** Applies commands at Raft indexes from 10 on; every one must have an effect. */
export function applyAll(map: ClusterMap, commands: readonly MapCommand[]): ClusterMap {
  return commands.reduce((before, command, i) => {
    const after = applyMapCommand(before, command, 10 + i);
    if (after === before) throw new InvariantViolation(`without effect: ${JSON.stringify(command)}`);
    return after;
  }, map);
}

const someNumber = fc.oneof(fc.nat({ max: 200 }), fc.integer({ min: 0, max: 2 ** 48 - 1 }));
const someNodeId = fc.stringMatching(/^[a-z][a-z0-9-]{0,31}$/).map((text) => text as NodeId);
export const someIncarnation = fc.integer({ min: 1, max: 2 ** 48 - 1 }).map((number) => number as Incarnation);
const someGroupMember: fc.Arbitrary<GroupMember> = fc.record({ nodeId: someNodeId, incarnation: someIncarnation });

const declarationFields = {
  group: someNumber,
  position: someNumber,
  epoch: someNumber,
  learner: someGroupMember,
  joinIndex: someNumber,
};
const some = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 4 });
const someEpochs = some(fc.record({ group: someNumber, epoch: someNumber }));
const shapeFields = { k: someNumber, m: someNumber, holders: some(some(someNodeId)) };
const stepFields = { target: someNumber, step: someNumber };
const somePhase = fc.constantFrom(...MIGRATION_PHASES);

export const someMapCommand: fc.Arbitrary<MapCommand> = fc.oneof(
  fc.record({
    type: fc.constant('create-groups' as const),
    k: someNumber,
    m: someNumber,
    groups: some(some(someNodeId)),
    members: some(someGroupMember),
  }),
  fc.record(
    {
      type: fc.constant('remove' as const),
      group: someNumber,
      epoch: someNumber,
      member: someGroupMember,
      keepsCopy: fc.constant(true as const),
    },
    { requiredKeys: ['type', 'group', 'epoch', 'member'] },
  ),
  fc.record({
    type: fc.constant('forget-former' as const),
    group: someNumber,
    epoch: someNumber,
    members: some(someGroupMember),
  }),
  fc.record(
    {
      type: fc.constant('resume' as const),
      group: someNumber,
      epoch: someNumber,
      successions: some(fc.record({ member: someGroupMember, successor: someIncarnation })),
      former: some(someGroupMember),
    },
    { requiredKeys: ['type', 'group', 'epoch', 'successions'] },
  ),
  fc.record({ type: fc.constant('renew' as const), group: someNumber, epoch: someNumber }),
  fc.record(
    {
      type: fc.constant('join' as const),
      group: someNumber,
      epoch: someNumber,
      member: someGroupMember,
      replaces: someNumber,
      orphans: some(someNumber),
    },
    { requiredKeys: ['type', 'group', 'epoch', 'member', 'replaces'] },
  ),
  fc.record({
    type: fc.constant('begin-move' as const),
    group: someNumber,
    epoch: someNumber,
    position: someNumber,
    member: someGroupMember,
  }),
  fc.record({
    type: fc.constant('stop-joining' as const),
    group: someNumber,
    member: someGroupMember,
    joinIndex: someNumber,
  }),
  fc.record({
    type: fc.constant('promote' as const),
    group: someNumber,
    epoch: someNumber,
    member: someGroupMember,
    joinIndex: someNumber,
    declarations: some(fc.record({ ...declarationFields, by: someGroupMember })),
  }),
  fc.record({ type: fc.constant('raise-floor' as const), group: someNumber, versionFloor: someNumber }),
  fc.record({ type: fc.constant('cold-start' as const), epochs: some(someNumber), members: some(someGroupMember) }),
  fc.record(
    {
      type: fc.constant('accept-loss' as const),
      group: someNumber,
      epoch: someNumber,
      survivors: some(someGroupMember),
      emptyMembers: some(someGroupMember),
      rollBack: fc.record({
        joinIndexes: some(someNumber),
        declarations: some(fc.record({ ...declarationFields, by: someGroupMember })),
      }),
    },
    { requiredKeys: ['type', 'group', 'epoch', 'survivors', 'emptyMembers'] },
  ),
  fc.record({
    type: fc.constant('salvage' as const),
    group: someNumber,
    epoch: someNumber,
    survivors: some(someGroupMember),
  }),
  fc.record({
    type: fc.constant('replace-holder' as const),
    group: someNumber,
    epoch: someNumber,
    holder: someNodeId,
    by: someNodeId,
  }),
  fc.record({ type: fc.constant('acknowledge-loss' as const), group: someNumber, lossGeneration: someNumber }),
  fc.record({ type: fc.constant('begin-reshape' as const), version: someNumber, ...shapeFields }),
  fc.record({ type: fc.constant('cancel-reshape' as const), layout: someNumber }),
  fc.record(
    {
      type: fc.constant('begin-migration' as const),
      target: someNumber,
      layout: someNumber,
      members: some(someGroupMember),
      absent: some(someGroupMember.map(({ nodeId }) => nodeId)),
    },
    { requiredKeys: ['type', 'target', 'layout', 'members'] },
  ),
  fc.record({ type: fc.constant('advance-migration' as const), ...stepFields, phase: somePhase }),
  fc.record({ type: fc.constant('abort-migration' as const), target: someNumber }),
  fc.record({ type: fc.constant('switch-slots' as const), ...stepFields }),
);

const someFirstMap: fc.Arbitrary<ClusterMap> = fc
  .record({
    k: someNumber,
    m: someNumber,
    groups: some(
      fc
        .record({
          holders: fc.uniqueArray(someNodeId, { minLength: 1, maxLength: 5 }),
          epoch: someNumber,
          inSync: some(someGroupMember),
          joining: some(
            fc.record(
              { nodeId: someNodeId, incarnation: someIncarnation, joinIndex: someNumber, takes: fc.nat({ max: 62 }) },
              { requiredKeys: ['nodeId', 'incarnation', 'joinIndex'] },
            ),
          ),
          acting: some(fc.option(fc.nat({ max: 4 }))),
          lossGeneration: someNumber,
          loss: fc.constantFrom(...LOSS_NOTICES),
          logStarts: some(someNumber),
          versionFloor: someNumber,
          former: fc.oneof(fc.constant([]), some(someGroupMember)),
        })
        .map(({ former, ...group }) => ({
          ...group,
          ...(former.length > 0 && { former }),
          acting: group.acting.map((position) => (position === null ? null : (group.holders[position] ?? null))),
        })),
    ),
  })
  .map((map) => ({ ...map, groups: map.groups.map((group, id) => ({ ...group, id })) }));

const someShape = fc.record({ layout: someNumber, ...shapeFields });
const someReshapes = fc.record(
  {
    history: fc.record({
      version: someNumber,
      nextGroupId: someNumber,
      partitionCounts: some(someNumber),
      droppedLosses: some(fc.record({ group: someNumber, lossGeneration: someNumber })),
    }),
    reshape: fc.record(
      {
        from: someShape,
        to: someShape,
        isCancelled: fc.boolean(),
        aborts: someNumber,
        migration: fc.record({ ...stepFields, phase: somePhase, fences: someNumber }),
      },
      { requiredKeys: ['from', 'to', 'isCancelled', 'aborts'] },
    ),
  },
  { requiredKeys: ['history'] },
);
const someShare = fc.record(
  {
    id: someNumber,
    share: fc.record({ layout: someNumber, index: someNumber, count: someNumber }),
    movedBelow: fc.integer({ min: 1, max: 16_384 }),
  },
  { requiredKeys: ['id', 'share'] },
);

/** Generates any encodable field values, including inconsistent ones. */
export const someMap: fc.Arbitrary<ClusterMap> = fc.oneof(
  someFirstMap,
  fc
    .tuple(someFirstMap, someReshapes, fc.array(someShare, { minLength: 4, maxLength: 4 }))
    .map(([map, reshapes, shares]) => ({
      ...map,
      ...reshapes,
      groups: map.groups.map((group, i) => ({ ...group, ...shares[i] })),
    })),
);

export const someHeartbeat = fc.record({
  nodeId: someNodeId,
  incarnation: someIncarnation,
  sequence: someNumber,
  mapIndex: someNumber,
  letGo: someEpochs,
  declarations: some(fc.record(declarationFields)),
  brokenJoins: some(fc.record({ group: someNumber, joinIndex: someNumber })),
  unacknowledged: some(fc.record({ nodeId: someNodeId, ageMs: someNumber })),
  lastIndexes: some(fc.record({ group: someNumber, index: someNumber })),
  freeBytes: someNumber,
  // Release 0.1.0 does not have these fields.
  mostPlaces: fc.constant(0),
  loads: fc.constant([]),
  packedFrom: fc.constant(0),
  zone: fc.constant(''),
  keepsCopy: fc.constant(false),
  commitsWaiting: fc.constant([]),
  adopting: fc.constant([]),
  retained: fc.constant([]),
  halting: fc.constant(false),
  resumes: fc.constant([]),
  leaving: fc.boolean(),
  refillPaused: fc.boolean(),
  disconnected: fc.constant([]),
  damaged: someEpochs,
  answeredIn: someNumber,
});

export const someHeartbeatReply = fc.record({
  incarnation: someIncarnation,
  sequence: someNumber,
  term: someNumber,
  leaseMs: someNumber,
  exceptGroups: fc.constant<readonly number[]>([]),
  mapIndex: someNumber,
  letGo: someEpochs,
  handOver: someEpochs,
  leaveRefused: fc.boolean(),
  unreachable: fc.constant([]),
  awaitingRoom: fc.constant([]),
  troubles: some(
    fc.record({
      group: someNumber,
      epoch: someNumber,
      over: some(someNodeId),
      silent: some(someNodeId),
      isLost: fc.boolean(),
    }),
  ),
});

/** Returns the primary's report that a learner is complete. */
export function declared(
  map: ClusterMap,
  group: number,
  position: number,
  learner: GroupMember,
  joinIndex: number,
): AttributedDeclaration {
  const by = primaryOf(groupOf(map, group), position);
  if (by === undefined) throw new InvariantViolation('the partition has a primary');
  return { group, position, epoch: groupOf(map, group).epoch, learner, joinIndex, by };
}

/**
 * Returns the map after the first node has left all groups and rejoined each as a learner, in its second incarnation.
 */
export function withFirstNodeRejoining(map: ClusterMap): ClusterMap {
  const out = map.groups.map(({ id }) => ({ type: 'remove', group: id, epoch: 1, member: incarnationOf(1) }) as const);
  const joins = map.groups.map(({ id }) => {
    return { type: 'join', group: id, epoch: 2, member: incarnationOf(1, 2), replaces: 0 } as const;
  });
  return applyAll(map, [...out, ...joins]);
}

/** Returns a report that these positions of the returning node are complete. */
export function firstNodeIsComplete(
  map: ClusterMap,
  ...positions: readonly (readonly [group: number, position: number])[]
) {
  const declarations = positions.map(([group, position]) =>
    declared(map, group, position, incarnationOf(1, 2), groupOf(map, group).joining[0]?.joinIndex ?? 0),
  );
  return { declarations };
}
