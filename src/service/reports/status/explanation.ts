/**
 * Implements `cluster recover --explain`, which describes what a cluster lacks, what is being done about it, in which
 * order and why. Pure.
 */
import { assertNever } from '../../../base/assert.js';
import { dataPositionsOf, type MapReport } from '../../../core/cluster/map/map-report.js';
import type { RecoveringNode } from '../../../core/recovery/recovery-state.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { lostGroups, reportsLoss } from './cluster-state.js';
import { additionalWorkers, machinesUp } from './machines.js';
import { successorsOf } from './node-positions.js';
import { describeProgress, progressEvent } from './recovery-events.js';
import { summary, describeUnassigned, replacementWait, restartLines } from './sentences.js';
import { hostPlaceholderNote, joinCommand, replaceCommand } from './start-command.js';
import { describeSuspect, isExcludedNode, suspectAdvice, suspectsOf } from './suspects.js';
import { mayRollBack, ROLLBACK_HINT } from './write-guarantee.js';

export type StartCommand = (node: NodeReport, report: ClusterReport) => string;

export interface Explanation {
  /** The same summary as in `cluster status`. */
  readonly summary: string;
  readonly missing: readonly string[];
  /** What the cluster is doing about it automatically. */
  readonly underWay: readonly string[];
  /** The order of the steps and the reasons for it. Empty if nothing is in progress. */
  readonly order: readonly string[];
  /** The steps that only the operator can take. */
  readonly toDo: readonly string[];
}

/**
 * @param state The recovery state of all nodes in the report.
 * @param startCommand Returns the command that restarts a node.
 */
export function explain(
  report: ClusterReport,
  state: readonly RecoveringNode[],
  startCommand: StartCommand,
): Explanation {
  const missing = state.filter(({ stage }) => stage !== 'back' && stage !== 'short-of-nodes');
  const waiting = state.filter(({ stage }) => stage === 'short-of-nodes').map(({ nodeId }) => nodeId);
  const { map } = report;
  // The advice for a machine that is down covers its workers.
  const covered = missing.flatMap(({ nodeId, stage }) => (stage === 'down' ? additionalWorkers(report, nodeId) : []));
  const advised = missing.filter(({ nodeId }) => !covered.some((worker) => worker.nodeId === nodeId));
  const suspects = suspectsOf(report);
  const excluded = report.nodes.filter((node) => node.up && isExcludedNode(node)).map(({ nodeId }) => nodeId);
  return {
    summary: summary(report),
    missing: [
      ...suspects.map(describeSuspect),
      ...missing.filter(({ nodeId, stage }) => stage !== 'starting' && !excluded.includes(nodeId)).map(describeMissing),
      ...describeNotServing(missing),
      ...(waiting.length === 0
        ? []
        : [`${waiting.join(', ')} ${waiting.length === 1 ? 'is' : 'are'} up, and cannot serve without more nodes`]),
      ...(map === undefined ? [] : [...describeUnassigned(report), ...leastRedundantGroup(report, map)]),
    ],
    underWay: [
      ...restartLines(report),
      ...suspects.map(({ nodeId }) => `the peers of ${nodeId} probe it every second`),
      ...missing.flatMap((node) => workInProgress(node, report)),
    ],
    order: missing.length === 0 ? [] : map === undefined ? RAFT_ORDER : ECC_ORDER,
    toDo: [
      ...advised.flatMap((node) => operatorSteps(node, report, startCommand)),
      ...(canElect(report) || !missing.some(({ stage }) => stage === 'down') ? [] : [RECREATE_ADVICE]),
      ...decisions(report),
      ...suspects.flatMap(suspectAdvice),
    ],
  };
}

export function describeExplanation({ summary: sentence, missing, underWay, order, toDo }: Explanation): string {
  if (missing.length === 0 && toDo.length === 0) return `${sentence}\n\nThe cluster is fully redundant.`;
  const paragraph = (title: string, items: readonly string[], fallback: string, numbered = false): string => {
    const lines = items.length === 0 ? [fallback] : items;
    return [title, ...lines.map((line, i) => `  ${numbered ? `${i + 1}.` : '-'} ${line}`)].join('\n');
  };
  return [
    sentence,
    paragraph('What is missing', missing, 'nothing'),
    paragraph('What is being done', underWay, 'nothing, until an operator takes one of the steps below'),
    ...(order.length === 0 ? [] : [paragraph('In which order, and why', order, '', true)]),
    paragraph('What you can do', toDo, 'nothing: recovery is automatic'),
  ].join('\n\n');
}

const ECC_ORDER = [
  'Client requests have priority: a value whose segment is missing is rebuilt on demand from any k other shards.',
  'A returning node receives every new write from the start, in all its groups; otherwise it would never catch up.',
  'Sealed segments are sent between the writes, as fast as --recovery-rate, the links and the client load ' +
    'of the sender allow. Segments that the node still has are skipped.',
  'The node is in sync in a group once all primaries of that group have verified its data. Only then does ' +
    'it count towards fault tolerance.',
  'Finally it becomes primary of its own partitions again. The acting primaries first complete their ' +
    'requests in flight, so no request fails.',
];

const RAFT_ORDER = [
  'Client requests have priority: a lagging node receives the log in the same stream as all other nodes.',
  'A returning node starts from its own snapshot and log. The leader sends the missing entries, or a ' +
    'snapshot if it no longer has all of them.',
  'A node that has lost its data directory starts empty, as a learner with a new raft id: its earlier ' +
    'votes are lost, so it must not vote under its old id.',
  'It becomes a voter once it has caught up. Only then does it count towards fault tolerance.',
];

const RECREATE_ADVICE =
  'or, if a majority of the disks is permanently lost, no new node can be admitted: stop all nodes, remove ' +
  'their data directories, and start a new cluster';

/** Returns whether a leader can be elected. Without a majority, no node can join under any name. */
function canElect(report: ClusterReport): boolean {
  const { nodes, needed } = report;
  return machinesUp(report) >= needed || nodes.some(({ role }) => role === 'leader');
}

const NOT_SERVING = 'is up, but not serving';

/** Lists each reason once, with all the nodes that it keeps from serving. */
function describeNotServing(missing: readonly RecoveringNode[]): readonly string[] {
  const starting = missing.filter(({ stage }) => stage === 'starting');
  return [...new Set(starting.map(({ reason }) => reason))].map((explained) => {
    const names = starting.filter(({ reason }) => reason === explained).map(({ nodeId }) => nodeId);
    return `${names.join(', ')} ${names.length === 1 ? NOT_SERVING : 'are up, but not serving'}: ${explained}`;
  });
}

function describeMissing(node: RecoveringNode): string {
  const { nodeId, stage, done, total, reason } = node;
  const groups = `${done} of its ${total} groups`;
  switch (stage) {
    case 'back':
      return `${nodeId} is in sync`;
    case 'down':
      return `${nodeId} is unreachable`;
    case 'removed':
      return `${nodeId} was removed from the cluster, and its shard positions in ${total} groups are vacant`;
    case 'starting':
    case 'short-of-nodes':
      return `${nodeId} ${NOT_SERVING}: ${reason}`;
    case 'waiting':
    case 'refilling':
      return `${nodeId} is up, but its data is stale or lost: it is in sync in ${groups}`;
    case 'handing-back':
      return `none of the data of ${nodeId}, but other nodes are still acting primaries of its partitions`;
    case 'learning':
      return `${nodeId} does not vote yet; it has ${done} of ${total} entries`;
    case 'catching-up':
      return `${nodeId} is behind: it has applied entry ${done} of ${total}`;
    default:
      return assertNever(stage, 'stage of recovery');
  }
}

function workInProgress(node: RecoveringNode, report: ClusterReport): readonly string[] {
  const { nodeId, stage } = node;
  const { nodes } = report;
  const acting = actingFor(report, nodeId);
  const asActingPrimary = acting === '' ? [] : [`${acting} in place of ${nodeId}, so no request fails`];
  switch (stage) {
    case 'refilling':
      return [`${resyncSourcesOf(nodes, nodeId)} ${nodeId} its missing data: ${describeProgress(progressEvent(node))}`];
    case 'learning':
    case 'catching-up':
      return [`${leaderOf(nodes)} sends ${nodeId} its missing entries: ${describeProgress(progressEvent(node))}`];
    case 'handing-back':
      return [`${acting} in place of ${nodeId}, until the handover`];
    case 'removed': {
      const { nodes: successors } = successorsOf(report, nodeId);
      const get = successors.length === 1 ? 'gets' : 'get';
      const takeover = `${successors.join(', ')} ${get} the shard positions of ${nodeId}, and then their data`;
      return successors.length === 0 ? asActingPrimary : [...asActingPrimary, takeover];
    }
    case 'down':
    case 'waiting':
    case 'starting':
    case 'short-of-nodes':
      return asActingPrimary;
    case 'back':
      return [];
    default:
      return assertNever(stage, 'stage of recovery');
  }
}

function operatorSteps(
  { nodeId, stage, total }: RecoveringNode,
  report: ClusterReport,
  startCommand: StartCommand,
): readonly string[] {
  const row = report.nodes.find((node) => node.nodeId === nodeId);
  if (stage === 'down' && row !== undefined) {
    const successors = successorsOf(report, nodeId).nodes;
    const get = successors.length === 1 ? 'gets' : 'get';
    const wait = replacementWait(report, nodeId);
    const automatic = `or wait: ${successors.join(', ')} ${get} its shard positions when ${nodeId} has been down for ${wait}`;
    return [
      `start ${nodeId} on its machine, with its previous data directory: ${startCommand(row, report)}`,
      ...(canElect(report) ? [replacementAdvice(row)] : []),
      ...(total === 0 || successors.length === 0 || wait === undefined ? [] : [automatic]),
    ];
  }
  if ((row?.ecc?.refillPauseMs ?? 0) > 0) {
    return [
      `the share of ${nodeId} does not fit; delete keys, or raise the limit: dcache cluster config maxmemory SIZE`,
    ];
  }
  if (stage === 'removed' && isAwaited(nodeId, report)) return [readmitAdvice(nodeId, report)];
  if (stage === 'removed') {
    const successors = successorsOf(report, nodeId);
    if (successors.nodes.length > 0 && successors.withoutCapacity === 0) return [];
    return [
      `start a node with another id: it takes over the shards of ${nodeId} (dcache cluster add NAME, which ` +
        'prints its start command)',
      `or readmit a node with that id: dcache cluster recover ${nodeId}, and start it`,
    ];
  }
  return [];
}

function replacementAdvice(node: NodeReport): string {
  const command = replaceCommand(node);
  return command === undefined
    ? 'or replace it with another machine: the same command with --replace and the new addresses'
    : `or replace it with another machine${hostPlaceholderNote(command)}: ${command}`;
}

/**
 * Returns whether a lost group is waiting for this node. No node leaves a lost group, so its position is not
 * reassigned, and a node of that name must be up before the loss can be declared.
 */
function isAwaited(nodeId: string, report: ClusterReport): boolean {
  const lost = lostGroups(report);
  const groups = report.map?.groups.filter(({ id }) => lost.includes(id)) ?? [];
  return groups.some(({ positions }) => positions.some(({ holder, state }) => holder === nodeId && state !== 'out'));
}

function readmitAdvice(nodeId: string, report: ClusterReport): string {
  const start = joinCommand(nodeId, report);
  return (
    `readmit a node named ${nodeId} (dcache cluster add ${nodeId}), and start it on any machine with an ` +
    `empty data directory${hostPlaceholderNote(start)}: ${start}`
  );
}

/** Returns the steps needed before a loss can be declared whose partitions would restart empty on this absent node. */
export function emptyRestartSteps(
  nodeId: string,
  report: ClusterReport,
  startCommand: StartCommand,
): readonly string[] {
  const row = report.nodes.find((node) => node.nodeId === nodeId);
  if (row === undefined) return [readmitAdvice(nodeId, report)];
  return [`start ${nodeId}: ${startCommand(row, report)}`, replacementAdvice(row)];
}

const REPLAY_JOURNALS_HINT =
  'first restart the surviving nodes: only then are their journals used, and with k journals a group rolls ' +
  'back by one second instead of being lost';

function decisions(report: ClusterReport): readonly string[] {
  if (lostGroups(report).length > 0) {
    const hasJournals = report.nodes.some(({ ecc }) => ecc?.persistence?.persist === 'everysec');
    return [
      ...(hasJournals ? [REPLAY_JOURNALS_HINT] : []),
      ...(mayRollBack(report) ? [ROLLBACK_HINT] : []),
      'more shards are lost or corrupt than the erasure code tolerates. Review the loss, and continue without ' +
        'the lost data: dcache cluster recover --accept-data-loss',
    ];
  }
  return reportsLoss(report)
    ? ['data was discarded. Acknowledge the loss: dcache cluster recover --acknowledge-loss']
    : [];
}

/** Describes how close the least redundant group is to failing. */
function leastRedundantGroup({ nodes }: ClusterReport, { groups }: MapReport): readonly string[] {
  const incarnations = new Map(nodes.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  const counts = groups.map((group) => ({
    id: group.id,
    k: dataPositionsOf(group),
    size: group.positions.length,
    inSync: group.positions.filter(
      ({ state, holder, incarnation }) => state === 'in-sync' && incarnations.get(holder) === incarnation,
    ).length,
  }));
  const [worst] = counts.filter(({ inSync, size }) => inSync < size).sort((a, b) => a.inSync - a.k - (b.inSync - b.k));
  if (worst === undefined) return [];
  return [
    `group ${worst.id} has the least redundancy: ${worst.inSync} of its ${worst.size} nodes are up and in ` +
      `sync, and ${worst.k} are required`,
  ];
}

/**
 * Describes the acting primaries for a node, such as "n2 leads partition 0 of group 2" or "n1, n2 and n3 lead 12
 * partitions". Empty if there are none, as is the case while too few nodes are up.
 */
function actingFor({ nodes, map, up, needed }: ClusterReport, nodeId: string): string {
  if (map === undefined || up < needed) return '';
  const others = new Set(nodes.filter((node) => node.up && node.nodeId !== nodeId).map((node) => node.nodeId));
  const primaryPositions = map.groups.flatMap(({ id, positions }) =>
    positions
      .filter(({ holder, role, primary }) => holder === nodeId && role === 'data' && others.has(primary))
      .map(({ primary, position }) => ({ primary, position, id })),
  );
  const [first, second] = primaryPositions;
  if (first === undefined) return '';
  if (second === undefined) return `${first.primary} is primary of partition ${first.position} of group ${first.id}`;
  const leaders = [...new Set(primaryPositions.map(({ primary }) => primary))].sort();
  const [last] = leaders.slice(-1);
  const names = leaders.length === 1 ? last : `${leaders.slice(0, -1).join(', ')} and ${last}`;
  return `${names} ${leaders.length === 1 ? 'is primary of' : 'are primaries of'} ${primaryPositions.length} partitions`;
}

function resyncSourcesOf(nodes: readonly NodeReport[], nodeId: string): string {
  const sources = nodes.filter(({ ecc }) => ecc?.transfers.some((transfer) => transfer.nodeId === nodeId) === true);
  const names = sources.map((node) => node.nodeId);
  if (names.length === 0) return 'the primaries of its groups send';
  return `${names.join(', ')} ${names.length === 1 ? 'sends' : 'send'}`;
}

function leaderOf(nodes: readonly NodeReport[]): string {
  const leader = nodes.find(({ role }) => role === 'leader');
  return leader === undefined ? 'the leader, once one is elected,' : `${leader.nodeId}, the leader,`;
}
