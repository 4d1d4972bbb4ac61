/** `cluster recover --explain`: what a cluster lacks, what is being done about it, in which order and why, in plain words. Pure. */
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { assertNever } from '../../base/assert.js';
import type { MapReport } from '../../cluster/map/map-report.js';
import type { RecoveringNode } from '../../recovery/recovery-state.js';
import { lostGroups, reportsLoss } from './cluster-state.js';
import { aboutHost, joinCommand, replaceCommand } from './start-command.js';
import { successorsOf } from './node-places.js';
import { summary, waitingPlaces } from './sentences.js';
import { describeProgress, progressEvent } from './recovery-events.js';

export type StartCommand = (node: NodeReport, report: ClusterReport) => string;

export interface Explanation {
  /** As in `cluster status`. */
  readonly summary: string;
  readonly missing: readonly string[];
  /** What the cluster does about it by itself. */
  readonly underWay: readonly string[];
  /** In which order, and why in that one; empty when nothing is under way. */
  readonly order: readonly string[];
  /** What only a person can do. */
  readonly toDo: readonly string[];
}

/** @param state of all nodes of the report. @param startCommand that starts a node again */
export function explain(
  report: ClusterReport,
  state: readonly RecoveringNode[],
  startCommand: StartCommand,
): Explanation {
  const missing = state.filter(({ stage }) => stage !== 'back' && stage !== 'short-of-nodes');
  const waiting = state.filter(({ stage }) => stage === 'short-of-nodes').map(({ nodeId }) => nodeId);
  const { map } = report;
  return {
    summary: summary(report),
    missing: [
      ...missing.filter(({ stage }) => stage !== 'starting').map(whatIsMissing),
      ...whoDoesNotServe(missing),
      ...(waiting.length === 0
        ? []
        : [`${waiting.join(', ')} ${waiting.length === 1 ? 'is' : 'are'} up, and cannot serve without more nodes`]),
      ...(map === undefined ? [] : [...waitingPlaces(report), ...thinnestGroup(report, map)]),
    ],
    underWay: missing.flatMap((node) => workInProgress(node, report)),
    order: missing.length === 0 ? [] : map === undefined ? RAFT_ORDER : ECC_ORDER,
    toDo: [
      ...missing.flatMap((node) => whatToDo(node, report, startCommand)),
      ...(canElect(report) || !missing.some(({ stage }) => stage === 'down') ? [] : [ANEW]),
      ...decisions(report),
    ],
  };
}

export function describeExplanation({ summary: sentence, missing, underWay, order, toDo }: Explanation): string {
  if (missing.length === 0 && toDo.length === 0) return `${sentence}\n\nEverything is where it should be.`;
  const paragraph = (title: string, items: readonly string[], otherwise: string, numbered = false): string => {
    const lines = items.length === 0 ? [otherwise] : items;
    return [title, ...lines.map((line, i) => `  ${numbered ? `${i + 1}.` : '-'} ${line}`)].join('\n');
  };
  return [
    sentence,
    paragraph('What is missing', missing, 'nothing'),
    paragraph('What is being done', underWay, 'nothing, as long as nobody does what is said below'),
    ...(order.length === 0 ? [] : [paragraph('In which order, and why', order, '', true)]),
    paragraph('What you can do', toDo, 'nothing: it goes on by itself'),
  ].join('\n\n');
}

const ECC_ORDER = [
  'Requests come first: a value whose segment is missing is rebuilt from any k of the others as soon as somebody asks for it.',
  'A node that comes back gets every new write from its first moment on, in all its groups at once; otherwise it would never catch up.',
  'Between the writes go the sealed segments, as fast as --recovery-rate, the links and the clients of the sending node allow. What it still has from before is not sent.',
  'When all primaries that feed it in a group have compared what it holds, it is in sync there. Only from then on may another node fail in its place.',
  'Last it takes over the partitions that others lead in its place; they first finish what they have accepted, so no request fails.',
];

const RAFT_ORDER = [
  'Requests come first: the log goes to a node that is behind in the same stream as to all others.',
  'A node that comes back begins with its own snapshot and log. From the leader it gets the entries that it lacks, and a snapshot only if the leader has no longer all of them.',
  'One that has lost its data folder begins empty, as a learner with a new raft id: what it once promised is gone with the folder, so it must not vote in its old place.',
  'When it has caught up it votes, and only from then on may another node fail in its place.',
];

const ANEW =
  'or, if the disks of so many are gone for good that the rest is no majority: nobody can take new machines in; stop all nodes, remove their data folders, and start the cluster anew';

/** Without a majority nobody is taken in, under whatever name. */
function canElect({ nodes, up, needed }: ClusterReport): boolean {
  return up >= needed || nodes.some(({ role }) => role === 'leader');
}

const DOES_NOT_SERVE = 'is up, and does not serve';

/** Each reason once, for all whom it keeps. */
function whoDoesNotServe(missing: readonly RecoveringNode[]): readonly string[] {
  const starting = missing.filter(({ stage }) => stage === 'starting');
  return [...new Set(starting.map(({ reason }) => reason))].map((told) => {
    const names = starting.filter(({ reason }) => reason === told).map(({ nodeId }) => nodeId);
    return `${names.join(', ')} ${names.length === 1 ? DOES_NOT_SERVE : 'are up, and do not serve'}: ${told}`;
  });
}

function whatIsMissing(node: RecoveringNode): string {
  const { nodeId, stage, done, total, reason } = node;
  const groups = `${done} of the ${total} groups that it has a place in`;
  switch (stage) {
    case 'back':
      return `${nodeId} has everything`;
    case 'down':
      return `${nodeId} does not answer`;
    case 'removed':
      return `${nodeId} was taken out of the cluster for good, and its places in ${total} groups are empty`;
    case 'starting':
    case 'short-of-nodes':
      return `${nodeId} ${DOES_NOT_SERVE}: ${reason}`;
    case 'waiting':
    case 'refilling':
      return `${nodeId} is up, but what it holds is old or gone: it is in sync in ${groups}`;
    case 'handing-back':
      return `nothing of what ${nodeId} holds, but others still lead partitions of it`;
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
  const inItsPlace = acting === '' ? [] : [`${acting} in place of ${nodeId}: no request fails for it`];
  switch (stage) {
    case 'refilling':
      return [`${feedersOf(nodes, nodeId)} ${nodeId} what it lacks: ${describeProgress(progressEvent(node))}`];
    case 'learning':
    case 'catching-up':
      return [`${leaderOf(nodes)} sends ${nodeId} what it lacks: ${describeProgress(progressEvent(node))}`];
    case 'handing-back':
      return [`${acting} in place of ${nodeId}, until it has taken over`];
    case 'removed': {
      const { nodes: heirs } = successorsOf(report, nodeId);
      const get = heirs.length === 1 ? 'gets' : 'get';
      const taken = `${heirs.join(', ')} ${get} the places of ${nodeId}, and then what belongs there`;
      return heirs.length === 0 ? inItsPlace : [...inItsPlace, taken];
    }
    case 'down':
    case 'waiting':
    case 'starting':
    case 'short-of-nodes':
      return inItsPlace;
    case 'back':
      return [];
    default:
      return assertNever(stage, 'stage of recovery');
  }
}

function whatToDo(
  { nodeId, stage, total }: RecoveringNode,
  report: ClusterReport,
  startCommand: StartCommand,
): readonly string[] {
  const row = report.nodes.find((node) => node.nodeId === nodeId);
  if (stage === 'down' && row !== undefined) {
    const heirs = successorsOf(report, nodeId).nodes;
    const get = heirs.length === 1 ? 'gets' : 'get';
    const byItself = `or nothing: ${heirs.join(', ')} ${get} its places when ${nodeId} has been away for --replace-after (10m if not set)`;
    return [
      `start ${nodeId} on its machine, with the data folder that it had: ${startCommand(row, report)}`,
      ...(canElect(report) ? [elsewhere(row)] : []),
      ...(total === 0 || heirs.length === 0 ? [] : [byItself]),
    ];
  }
  if ((row?.ecc?.refillPauseMs ?? 0) > 0) {
    return [`start ${nodeId} again with a larger --max-memory, or delete values: what it should hold does not fit`];
  }
  if (stage === 'removed' && isAwaited(nodeId, report)) return [letInAgain(nodeId, report)];
  if (stage === 'removed') {
    const heirs = successorsOf(report, nodeId);
    if (heirs.nodes.length > 0 && heirs.withoutRoom === 0) return [];
    return [
      `start a node of another name: it gets the places of ${nodeId} (dcache cluster add NAME, which says how to start it)`,
      `or let a node of that name in again: dcache cluster recover ${nodeId}, and start it`,
    ];
  }
  return [];
}

function elsewhere(node: NodeReport): string {
  const command = replaceCommand(node);
  return command === undefined
    ? 'or another machine in its place: the same with --replace and its own addresses'
    : `or another machine in its place${aboutHost(command)}: ${command}`;
}

/** Nobody leaves a group that is lost, so nobody else gets the place: somebody of that name has to be there before the loss can be declared. */
function isAwaited(nodeId: string, report: ClusterReport): boolean {
  const lost = lostGroups(report);
  const groups = report.map?.groups.filter(({ id }) => lost.includes(id)) ?? [];
  return groups.some(({ positions }) => positions.some(({ holder, state }) => holder === nodeId && state !== 'out'));
}

function letInAgain(nodeId: string, report: ClusterReport): string {
  const start = joinCommand(nodeId, report);
  return `let a node called ${nodeId} in again (dcache cluster add ${nodeId}), and start it on any machine, with a data folder that is empty${aboutHost(start)}: ${start}`;
}

/** What has to be done before the loss of data can be declared that were to begin empty on that node, which is not there. */
export function toBeginEmpty(nodeId: string, report: ClusterReport, startCommand: StartCommand): readonly string[] {
  const row = report.nodes.find((node) => node.nodeId === nodeId);
  if (row === undefined) return [letInAgain(nodeId, report)];
  return [`start ${nodeId}: ${startCommand(row, report)}`, elsewhere(row)];
}

const READ_JOURNALS =
  'first stop the nodes that have lived on, and start them: their journals count only then, and with k of them a group goes back by a second instead of being lost';

function decisions(report: ClusterReport): readonly string[] {
  if (lostGroups(report).length > 0) {
    const hasJournals = report.nodes.some(({ ecc }) => ecc?.persistence?.persist === 'everysec');
    return [
      ...(hasJournals ? [READ_JOURNALS] : []),
      'more memories are gone, or more of what is there is damaged, than the code can bear. See what is lost, and go on without it: dcache cluster recover --accept-data-loss',
    ];
  }
  return reportsLoss(report) ? ['data were given up. Take note of it: dcache cluster recover --acknowledge-loss'] : [];
}

/** How near to the edge the worst group is. */
function thinnestGroup({ nodes }: ClusterReport, { k, groups }: MapReport): readonly string[] {
  const lives = new Map(nodes.map(({ nodeId, ecc }) => [nodeId, ecc?.incarnation]));
  const counts = groups.map(({ id, positions }) => ({
    id,
    size: positions.length,
    inSync: positions.filter(
      ({ state, holder, incarnation }) => state === 'in-sync' && lives.get(holder) === incarnation,
    ).length,
  }));
  const worst = counts.toSorted((a, b) => a.inSync - b.inSync)[0];
  if (worst === undefined || worst.inSync === worst.size) return [];
  return [
    `group ${worst.id} is worst off: ${worst.inSync} of its ${worst.size} nodes are up and in sync, ${k} it needs`,
  ];
}

/** "n2 leads partition 0 of group 2", "n1, n2 and n3 lead 12 partitions"; empty where nobody leads for the node. Nobody does while too few nodes are up. */
function actingFor({ nodes, map, up, needed }: ClusterReport, nodeId: string): string {
  if (map === undefined || up < needed) return '';
  const others = new Set(nodes.filter((node) => node.up && node.nodeId !== nodeId).map((node) => node.nodeId));
  const led = map.groups.flatMap(({ id, positions }) =>
    positions
      .filter(({ holder, role, primary }) => holder === nodeId && role === 'data' && others.has(primary))
      .map(({ primary, position }) => ({ primary, position, id })),
  );
  const [first, second] = led;
  if (first === undefined) return '';
  if (second === undefined) return `${first.primary} leads partition ${first.position} of group ${first.id}`;
  const leaders = [...new Set(led.map(({ primary }) => primary))].sort();
  const [last] = leaders.slice(-1);
  const names = leaders.length === 1 ? last : `${leaders.slice(0, -1).join(', ')} and ${last}`;
  return `${names} ${leaders.length === 1 ? 'leads' : 'lead'} ${led.length} partitions`;
}

function feedersOf(nodes: readonly NodeReport[], nodeId: string): string {
  const feeders = nodes.filter(({ ecc }) => ecc?.transfers.some((transfer) => transfer.nodeId === nodeId) === true);
  const names = feeders.map((node) => node.nodeId);
  if (names.length === 0) return 'the primaries of its groups send';
  return `${names.join(', ')} ${names.length === 1 ? 'sends' : 'send'}`;
}

function leaderOf(nodes: readonly NodeReport[]): string {
  const leader = nodes.find(({ role }) => role === 'leader');
  return leader === undefined ? 'the leader, once one is elected,' : `${leader.nodeId}, which leads,`;
}
