/** Renders the dashboard's text and table sections. */
import { formatBytes, formatDuration } from '../base/amounts.js';
import { presentResident } from '../service/reports/resident.js';
import type { Finding } from '../service/reports/status/findings.js';
import type { GlossaryTerm } from '../service/reports/status/glossary.js';
import type { GroupOverview, NodeOverview, Overview, Total } from '../service/reports/status/overview.js';
import { describeSuspect, isExcludedNode } from '../service/reports/status/suspects.js';
import { element, table, type Child, type TableOptions } from './element.js';
import { term } from './meanings.js';

export const perSecond = (value: number): string =>
  value.toLocaleString('en-US', { maximumFractionDigits: value < 10 ? 1 : 0 });

export function ms(value: number | null | undefined): string {
  if (value === null || value === undefined) return '–';
  return `${value.toLocaleString('en-US', { maximumSignificantDigits: value < 100 ? 2 : 4 })} ms`;
}

export const clock = (atMs: number): string => new Date(atMs).toLocaleTimeString([], { hour12: false });

export const percent = (value: number | null): string => (value === null ? '–' : `${Math.round(100 * value)}%`);

/** Renders the problems, and the commands that address them. */
export function findings(all: readonly Finding[]): readonly Child[] {
  if (all.length === 0) return [element('p', {}, 'No problems.')];
  return all.map(({ severity, text, toDo }) =>
    element(
      'article',
      { class: severity },
      element('p', {}, element('strong', {}, severity === 'problem' ? 'Problem: ' : 'Note: '), text),
      element('ul', {}, ...toDo.map((sentence) => element('li', {}, ...withCommand(sentence)))),
    ),
  );
}

/** Renders a sentence that may end with a colon and a command. */
function withCommand(sentence: string): readonly Child[] {
  const [, words = sentence, command] =
    /^(.*?): ((?:'[^']*dcache'|[\w./-]*\bdcache|top)(?: .*)?)$/.exec(sentence) ?? [];
  if (command === undefined) return [sentence];
  const copy = element('button', { type: 'button', 'aria-label': `Copy ${command}` }, 'Copy');
  copy.addEventListener('click', () => {
    navigator.clipboard.writeText(command).then(
      () => (copy.textContent = 'Copied'),
      () => getSelection()?.selectAllChildren(copy.previousElementSibling ?? copy),
    );
  });
  return [`${words}: `, element('code', {}, command), ' ', copy];
}

const WITH_DEFINITIONS: TableOptions = { heading: (word) => term(word) };

/** The column names, which are keys of WORDS. The ecc-only columns are omitted in raft mode. */
const COLUMNS: readonly GlossaryTerm[] = [
  ...([
    'node',
    'role',
    'primaries',
    'groups',
    'reads/s',
    'writes/s',
    'p99',
    'loop lag',
    'peer RTT',
    'jitter',
    'flush',
    'hits',
    'keys',
  ] as const),
  ...(['memory', 'saving', 'resident', 'parity on disk', 'writable', 'uptime', 'release'] as const),
];
const ECC_COLUMNS: readonly GlossaryTerm[] = ['primaries', 'groups'];

export function nodes(overview: Pick<Overview, 'nodes' | 'mode' | 'total' | 'now'>): readonly Child[] {
  const hasFlushes = overview.nodes.some(({ latency }) => latency?.flushMs !== undefined);
  const omitted = [
    ...(overview.mode === 'ecc' ? [] : ECC_COLUMNS),
    ...(hasFlushes ? [] : ['flush']),
    ...(overview.total.parityDiskBytes > 0 ? [] : ['parity on disk']),
  ];
  const columns = COLUMNS.filter((word) => !omitted.includes(word));
  const rows = overview.nodes.map((node) => columns.map((column) => cellOf(node, column)));
  const total = columns.map((column) => totalOf(overview, column));
  return [table('Nodes', columns, rows, ['role'], { ...WITH_DEFINITIONS, total })];
}

function cellOf(node: NodeOverview, column: GlossaryTerm): Child {
  const { now, up } = node;
  if (column === 'node') return node.nodeId;
  if (column === 'role') return roleOf(node);
  if (!up) return '–';
  switch (column) {
    case 'reads/s':
      return now === undefined ? '–' : perSecond(now.readsPerSecond);
    case 'writes/s':
      return now === undefined ? '–' : perSecond(now.writesPerSecond);
    case 'p99':
      return ms(now?.p99Ms);
    case 'loop lag':
      return ms(now?.lateMs);
    case 'peer RTT':
      return ms(node.latency?.roundTripMs);
    case 'jitter':
      return ms(node.latency?.jitterMs);
    case 'flush':
      return ms(node.latency?.flushMs);
    case 'hits':
      return percent(now?.hitRate ?? null);
    case 'primaries':
      return node.leads;
    case 'groups':
      return node.holds;
    case 'keys':
      return node.keys.toLocaleString('en-US');
    case 'memory':
      return memory(node);
    case 'saving':
      return node.savedBytes === null ? '–' : formatBytes(node.savedBytes);
    case 'resident':
      return presentResident(node.residentBytes);
    case 'parity on disk':
      return formatBytes(node.parityDiskBytes);
    case 'writable':
      return percent(node.writableShare ?? null);
    case 'uptime':
      return formatDuration(node.uptimeMs);
    case 'release':
      return node.version;
    default:
      return undefined;
  }
}

function totalOf({ nodes: all, now, total }: Pick<Overview, 'nodes' | 'total' | 'now'>, column: GlossaryTerm): Child {
  switch (column) {
    case 'node':
      return 'total';
    case 'role':
      return `${all.filter(({ up }) => up).length} of ${all.length} up`;
    case 'reads/s':
      return perSecond(now.readsPerSecond);
    case 'writes/s':
      return perSecond(now.writesPerSecond);
    case 'p99':
      return ms(now.p99Ms);
    case 'hits':
      return percent(now.hitRate);
    case 'keys':
      return total.keys.toLocaleString('en-US');
    case 'memory':
      return formatMemory(total);
    case 'saving':
      return formatBytes(total.savedBytes);
    case 'resident':
      return presentResident(total.residentBytes);
    case 'parity on disk':
      return formatBytes(total.parityDiskBytes);
    case 'writable':
      return percent(total.writableShare ?? null);
    default:
      return '';
  }
}

function roleOf({ nodeId, up, role, notServing, isShortOfNodes, suspect }: NodeOverview): Child {
  if (!up) return element('strong', { class: 'bad' }, 'down');
  if (isShortOfNodes) return element('strong', { class: 'bad' }, 'waiting for peers');
  if (suspect !== undefined && notServing === '') {
    const title = describeSuspect({ nodeId, ...suspect });
    return element('strong', { class: 'bad', title }, isExcludedNode({ suspect }) ? 'excluded' : `${role}, suspect`);
  }
  // The reason is shown above, once for all affected nodes.
  return notServing === '' ? role : element('strong', { class: 'bad', title: notServing }, 'not serving');
}

type Memory = Pick<Total, 'bytes' | 'capBytes'>;

/** Formats memory use, for example "1.2 GiB of 2.0 GiB". */
function formatMemory({ bytes, capBytes }: Memory): string {
  return capBytes === 0 ? formatBytes(bytes) : `${formatBytes(bytes)} of ${formatBytes(capBytes)}`;
}

/** Renders a bar of the node's memory classes, and the total as text. */
function memory(node: NodeOverview): HTMLElement {
  const { bytes, bytesFor, capBytes } = node;
  const classes = Object.entries(bytesFor);
  const words = classes.map(([name, amount]) => `${name} ${formatBytes(amount)}`).join(', ');
  const scaleBytes = Math.max(bytes, capBytes, 1);
  const parts = classes.map(([, amount], i) =>
    element('span', { class: `s${i % 8}`, style: `width:${((100 * amount) / scaleBytes).toFixed(2)}%` }),
  );
  const bar = element('span', { class: 'bar', role: 'img', 'aria-label': words, title: words }, ...parts);
  return element('span', { class: 'memory' }, formatMemory(node), bar);
}

export function memoryLegend({ nodes: all }: Pick<Overview, 'nodes'>): readonly Child[] {
  const classes = Object.keys(all.find(({ up }) => up)?.bytesFor ?? {});
  return classes.map((name, i) =>
    element('li', {}, element('span', { class: `key s${i % 8}`, 'aria-hidden': 'true' }), term(name)),
  );
}

export function jobs(all: Overview['jobs']): readonly Child[] {
  if (all.length === 0) return [element('p', { class: 'soft' }, 'No background jobs are running.')];
  const rows = all.map(({ nodeId, name, priority, state, progress }) => {
    if (progress === undefined) return [nodeId, name, priority, state, '', '–'];
    const bar = element('progress', { value: String(progress), 'aria-label': `${name} on ${nodeId}` });
    return [nodeId, name, priority, state, bar, `${Math.floor(100 * progress)}%`];
  });
  const textColumns = ['job', 'priority', 'state', 'progress'];
  return [table('Background jobs', ['node', ...textColumns, 'done'], rows, textColumns)];
}

export interface HeldGroups {
  readonly groups: readonly GroupOverview[];
  readonly nodes: readonly Pick<NodeOverview, 'nodeId'>[];
}

/** Renders a table with one row per group and one column per node. */
export function groups({ groups: all, nodes: members }: HeldGroups): readonly Child[] {
  const names = members.map(({ nodeId }) => nodeId);
  const rows = all.map((group) => [String(group.id), ...names.map((name) => roleInGroup(group, name))]);
  const meaning =
    'Each row is a group: the nodes that store one share of the keys. "data 0" holds the data shards of ' +
    'partition 0 and is its primary, unless another node is marked "primary of 0"; "parity" holds the shards ' +
    'from which missing data is rebuilt.';
  return [
    element('p', { class: 'soft' }, meaning),
    table('Shard placement', ['group', ...names], rows, names, WITH_DEFINITIONS),
  ];
}

const STATES: Readonly<Record<string, string>> = { joining: 'resyncing', out: 'out of sync' };

function roleInGroup({ positions }: GroupOverview, nodeId: string): Child {
  const primaryPositions = positions.flatMap(({ primary }, position) => (primary === nodeId ? position : []));
  const shardPosition = positions.findIndex(({ holder }) => holder === nodeId);
  const own = positions[shardPosition];
  const holds =
    own === undefined ? '' : (STATES[own.state] ?? (own.role === 'parity' ? 'parity' : `data ${shardPosition}`));
  const actingPositions = primaryPositions.filter((position) => position !== shardPosition);
  const primaryLabel = actingPositions.length === 0 ? '' : `primary of ${actingPositions.join(', ')}`;
  return [holds, primaryLabel].filter((part) => part !== '').join('; ') || '–';
}

export function hotKeys({ busiest: all }: Pick<Overview, 'busiest'>): readonly Child[] {
  if (all.length === 0) return [element('p', {}, 'No hot keys among those that you may read.')];
  const rows = all.map(({ key, perSecond: rate, share }) => [key, perSecond(rate), percent(share)]);
  return [table('Keys with the most requests', ['key', 'ops/s', 'share'], rows, ['key'], WITH_DEFINITIONS)];
}

export function spanning({ spanning: all }: Pick<Overview, 'spanning'>): readonly Child[] {
  const rows = all.map(({ key, perSecond: rate }) => [key, perSecond(rate)]);
  return [
    element('p', {}, 'Transactions that start with these keys span partitions. A common hash tag makes them faster.'),
    table('First keys of cross-partition transactions', ['key', 'ops/s'], rows, ['key'], WITH_DEFINITIONS),
  ];
}

export function largest({ largest: all }: Pick<Overview, 'largest'>): readonly Child[] {
  if (all.length === 0) return [element('p', {}, 'None found yet among the keys that you may read.')];
  return [
    table(
      'Largest keys',
      ['key', 'size'],
      all.map(({ key, bytes }) => [key, formatBytes(bytes)]),
      ['key'],
    ),
  ];
}

export function slow({ slow: all }: Pick<Overview, 'slow'>): readonly Child[] {
  if (all.length === 0) return [element('p', {}, 'No request has reached the threshold of the slow log.')];
  const rows = all.map(({ atMs, ms: time, type, key, client, nodeId, code }) => [
    clock(atMs),
    ms(time),
    type,
    key,
    client,
    nodeId,
    code,
  ]);
  const head = ['time', 'duration', 'request', 'key', 'client', 'entry node', 'result'];
  return [table('Slow requests', head, rows, head.slice(2), WITH_DEFINITIONS)];
}

export function events({ events: all }: Pick<Overview, 'events'>): readonly Child[] {
  if (all.length === 0) return [element('p', {}, 'No events since the nodes started.')];
  return [
    element(
      'ul',
      { class: 'events' },
      ...all.map(({ atMs, text }) => element('li', {}, element('time', {}, formatTime(atMs)), ` ${text}`)),
    ),
  ];
}

/** Formats a time, including the date unless it is today. */
function formatTime(atMs: number): string {
  const [day, today] = [atMs, Date.now()].map((time) => new Date(time).toLocaleDateString());
  return day === today ? clock(atMs) : `${day} ${clock(atMs)}`;
}

export function clients({ clients: all }: Pick<Overview, 'clients'>): readonly Child[] {
  if (all.length === 0) return [element('p', {}, 'No clients are connected.')];
  const rows = all.map(({ from, connections, listening, protocol, user, nodes: names }) => [
    from,
    connections,
    listening,
    protocol,
    user === '' ? '–' : user,
    names.join(', '),
  ]);
  const head = ['address', 'connections', 'subscribers', 'protocol', 'user', 'nodes'];
  return [table('Clients', head, rows, head.slice(3), WITH_DEFINITIONS)];
}

/** Explains the shape and its notation, such as "RS(3,2)". During a reshape the groups have two codes. */
export function code({ groups: all }: Pick<Overview, 'groups'>): string {
  const counts = new Map<string, number>();
  for (const { positions } of all) {
    const m = positions.filter(({ role }) => role === 'parity').length;
    const text = `RS(${positions.length - m},${m}): each has ${positions.length - m} data and ${m} parity shards.`;
    counts.set(text, (counts.get(text) ?? 0) + 1);
  }
  return [...counts].map(([text, count]) => `${count} ${count === 1 ? 'group' : 'groups'} of ${text}`).join(' ');
}

export function reshape(running: Overview['reshape']): readonly Child[] {
  if (running === undefined) return [];
  return [
    element('progress', { max: '100', value: String(running.percent), 'aria-label': 'Hash slots in the new shape' }),
    element('p', {}, ...withCommand(running.text)),
  ];
}
