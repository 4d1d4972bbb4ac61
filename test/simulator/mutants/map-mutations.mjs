/** Lists the planted bugs in the map changes that can discard data (directed/map-scenarios.ts). */

const APPLY = 'src/core/cluster/map/apply-map-command.ts';

/** @type {readonly import('./mutations.mjs').Mutation[]} */
export const MAP_MUTATIONS = [
  {
    name: 'restarting-node-replaced',
    breaks: 'I144: a node keeps its positions during its grace period',
    scenario: 'a large node stops and never returns',
    file: 'src/core/cluster/map/observations.ts',
    find: ' + restartGraceMs(observed, nodeId);',
    put: ';',
  },
  {
    name: 'restarting-node-rebuilt',
    breaks: 'I144: nothing is rebuilt in the background during a grace period',
    scenario: 'a large node stops and never returns',
    file: 'src/actors/ecc/open-groups.ts',
    find: 'restartGraceMs(parts.map, nodeId)',
    put: '0',
  },
  {
    name: 'grace-outlasts-restart',
    breaks: 'I144: a crash after a restart gets no grace period',
    scenario: 'a large node restarts and then crashes',
    file: 'src/core/cluster/map/map-planner.ts',
    find: 'if (restartEnd !== undefined) return [restartEnd];',
    put: '',
  },
  {
    name: 'stale-removal-applied',
    breaks: 'I3: a command that was planned in another epoch has no effect',
    scenario: 'earlier map commands are committed again',
    file: APPLY,
    find: "CommandOf<'remove'>, k: number): Group {\n  const isOtherEpoch = epoch !== group.epoch;",
    put: "CommandOf<'remove'>, k: number): Group {\n  const isOtherEpoch = epoch > group.epoch;",
  },
  {
    name: 'groups-created-twice',
    breaks: 'I3: the groups are created once',
    scenario: 'all nodes crash without files',
    file: APPLY,
    find: 'const isCreated = map.groups.length > 0;',
    put: 'const isCreated = false;',
  },
  {
    name: 'cold-start-without-all-members',
    breaks: 'a cold start waits for every member that may still have a copy',
    scenario: 'all nodes crash while one with a copy is paused',
    edits: [
      { file: APPLY, find: 'if (memberMayReturn) return map;', put: '' },
      {
        file: 'src/core/cluster/map/map-planner.ts',
        find: 'if (groups[0]?.inSync.some((member) => !isSucceededBy(observed, member)) === true) return undefined;\n  const holders = new Set(groups.flatMap((group) => group.holders));\n  const members = liveMembers(observed, sortedNodeIds([...holders]));\n  const memberMayReturn = !groups.every((group) => isSucceeded(group, members));',
        put: 'const members = liveMembers(observed, observed.members);\n  const memberMayReturn = !groups.every(({ inSync }) => inSync.filter((member) => isSucceededBy(observed, member)).length > 3);',
      },
    ],
  },
  {
    name: 'needed-node-removed',
    breaks: 'I3: no removal leaves a group with fewer than k nodes',
    scenario: 'an operator removes a node that its groups need',
    file: 'src/actors/control/membership/node-drains.ts',
    find: 'if (member === undefined || !monitor.mayBeUp(nodeId, nowMs)) resolve();',
    put: 'if (member === undefined || isLeaveRefused(map(), observed, member)) resolve();',
  },
];
