/** Implements a node's web dashboard, a cluster overview that is polled every two seconds while it is being viewed. */
import { formatBytes } from '../base/amounts.js';
import { presentResident } from '../service/reports/resident.js';
import type { Overview, Timeline } from '../service/reports/status/overview.js';
import { element, Panel, type Child } from './element.js';
import { keySearch } from './keys.js';
import * as sections from './sections.js';
import { TimeChart } from './time-chart.js';
import { joined, since } from './timelines.js';

const PERIOD_MS = 2_000;
const MAX_WAIT_MS = 5_000;
/** The powers of two up to 16 TiB. */
const POWERS = Array.from({ length: 45 }, (_, power) => 2 ** power);
const HEALTH_CLASSES = { HEALTHY: 'well', DEGRADED: 'strained', UNAVAILABLE: 'bad' } as const;
const IDLE = 'No requests.';

const { ms, percent, perSecond } = sections;
const state = element('p', { class: 'state', role: 'status' }, 'Loading …');
const asOf = element('p', { class: 'soft' });

const parts = {
  findings: new Panel(element('div'), sections.findings),
  recovery: new Panel(element('ul'), (lines: readonly string[]) => lines.map((line) => element('li', {}, line))),
  nodes: new Panel(element('div'), sections.nodes),
  legend: new Panel(element('ul', { class: 'legend', 'aria-label': 'Memory by use' }), sections.memoryLegend),
  reshape: new Panel(element('div'), sections.reshape),
  jobs: new Panel(element('div'), sections.jobs),
  groups: new Panel(element('div'), sections.groups),
  busiest: new Panel(element('div'), sections.hotKeys),
  spanning: new Panel(element('div'), sections.spanning),
  largest: new Panel(element('div'), sections.largest),
  slow: new Panel(element('div'), sections.slow),
  events: new Panel(element('div'), sections.events),
  clients: new Panel(element('div'), sections.clients),
};
const charts = {
  requests: new TimeChart({ title: 'Throughput (ops/s)', present: perSecond, minRange: 10 }),
  latency: new TimeChart({ title: 'Latency', present: ms, minRange: 1 }),
  nodes: new TimeChart({ title: 'p99 latency by node', present: ms, minRange: 1 }),
  late: new TimeChart({ title: 'Event-loop lag', present: ms, minRange: 10 }),
  hits: new TimeChart({ title: 'Hit rate', present: (value) => percent(value), minRange: 1 }),
  keys: new TimeChart({ title: 'Keys', present: (value) => value.toLocaleString('en-US'), minRange: 10 }),
  memory: new TimeChart({ title: 'Memory', present: formatBytes, minRange: 1024 * 1024, steps: POWERS }),
  evictions: new TimeChart({ title: 'Evictions and errors per second', present: perSecond, minRange: 1 }),
};

const section = (title: string, ...children: readonly Child[]): HTMLElement =>
  element('section', {}, element('h2', {}, title), ...children);
const folded = (title: string, ...children: readonly Child[]): HTMLElement =>
  element('details', {}, element('summary', {}, title), ...children);

/** The selector for the charts' time range, in minutes. */
const span = element(
  'select',
  {},
  ...[
    ['5', '5 minutes'],
    ['60', 'hour'],
    ['1440', 'day'],
  ].map(([value = '', words]) => element('option', { value, ...(value === '60' ? { selected: '' } : {}) }, words)),
);
span.addEventListener('change', () => shown && timeline && showCharts(shown, timeline));

const groups = folded('Shard placement', parts.groups.node);
const spanning = section('Keys that would gain from a hash tag', parts.spanning.node);
spanning.hidden = true;
const reshape = section('Reshape', parts.reshape.node);
const recovery = section('Recovery', parts.recovery.node);
document.body.append(
  element(
    'main',
    {},
    element('header', {}, element('h1', {}, 'dcache'), state, asOf),
    section('Problems', parts.findings.node),
    recovery,
    reshape,
    section('Nodes', parts.nodes.node, parts.legend.node, groups),
    section('Background jobs', parts.jobs.node),
    section('Recent events', parts.events.node),
    section(
      'History',
      element('label', {}, 'Last ', span),
      element('div', { class: 'grid' }, ...Object.values(charts).map(({ node }) => node)),
    ),
    section('Look up a key', keySearch),
    section('Hot keys', parts.busiest.node),
    spanning,
    section('Largest keys found so far', parts.largest.node),
    section('Slow requests', parts.slow.node),
    section('Clients', parts.clients.node),
  ),
);

let timeline: Timeline | undefined;
let shown: Overview | undefined;
const byNode = new Map<string, Timeline>();

function show(overview: Overview): void {
  timeline = joined(timeline, overview.timeline);
  for (const node of overview.nodes) byNode.set(node.nodeId, joined(byNode.get(node.nodeId), node.timeline));
  state.className = `state ${HEALTH_CLASSES[overview.health]}`;
  if (state.textContent !== overview.summary) state.textContent = overview.summary;
  document.title = `${overview.health} · dcache`;
  asOf.textContent = `As of ${sections.clock(overview.atMs)}, reported by ${location.host}. ${sections.code(overview)}`;
  parts.findings.show(overview.findings);
  recovery.hidden = overview.recovery.length === 0;
  parts.recovery.show(overview.recovery);
  reshape.hidden = overview.reshape === undefined;
  parts.reshape.show(overview.reshape);
  const { nodes, mode, total, now, busiest, largest, slow, events, clients } = overview;
  parts.nodes.show({ nodes, mode, total, now });
  parts.legend.show({ nodes });
  groups.hidden = overview.groups.length === 0;
  parts.groups.show({ groups: overview.groups, nodes: nodes.map(({ nodeId }) => ({ nodeId })) });
  parts.jobs.show(overview.jobs);
  parts.busiest.show({ busiest });
  spanning.hidden = overview.spanning.length === 0;
  parts.spanning.show({ spanning: overview.spanning });
  parts.largest.show({ largest });
  parts.slow.show({ slow });
  parts.events.show({ events });
  parts.clients.show({ clients });
  shown = overview;
  showCharts(overview, timeline);
}

function showCharts({ now, nodes, total, atMs }: Overview, all: Timeline): void {
  const recent = since(all, atMs - Number(span.value) * 60_000);
  const times = recent.endMs.map(Number);
  charts.requests.show(
    `Now ${perSecond(now.readsPerSecond)} reads/s, ${perSecond(now.writesPerSecond)} writes/s.`,
    times,
    [
      { label: 'reads', values: recent.readsPerSecond },
      { label: 'writes', values: recent.writesPerSecond },
    ],
  );
  charts.latency.show(now.p50Ms === null ? IDLE : `Now p50 ${ms(now.p50Ms)}, p99 ${ms(now.p99Ms)}.`, times, [
    { label: 'p50', values: recent.p50Ms },
    { label: 'p99', values: recent.p99Ms },
  ]);
  const slowest = (of: 'p99Ms' | 'lateMs'): string => {
    const first = nodes.toSorted((a, b) => (b.now?.[of] ?? 0) - (a.now?.[of] ?? 0))[0];
    if (first?.now === undefined) return '';
    return first.now[of] === null ? IDLE : `Now highest on ${first.nodeId}: ${ms(first.now[of])}.`;
  };
  const lines = (of: 'p99Ms' | 'lateMs') =>
    nodes.map(({ nodeId }) => {
      const own = byNode.get(nodeId);
      const values = new Map(own?.endMs.map((endMs, i) => [endMs, own[of][i] ?? null]));
      return { label: nodeId, values: times.map((endMs) => values.get(endMs) ?? null) };
    });
  charts.nodes.show(slowest('p99Ms'), times, lines('p99Ms'));
  charts.late.show(slowest('lateMs'), times, lines('lateMs'));
  charts.hits.show(now.hitRate === null ? 'No gets.' : `Now ${percent(now.hitRate)} of the gets are hits.`, times, [
    { label: 'hits', values: recent.hitRate },
  ]);
  charts.keys.show(`Now ${total.keys.toLocaleString('en-US')}.`, times, [{ label: 'keys', values: recent.keys }]);
  charts.memory.show(`Now data ${formatBytes(total.bytes)}, resident ${presentResident(total.residentBytes)}.`, times, [
    { label: 'data', values: recent.bytes },
    { label: 'resident', values: recent.residentBytes },
  ]);
  const lost = `Now ${perSecond(now.evictionsPerSecond)} evictions/s, ${perSecond(now.failuresPerSecond)} errors/s.`;
  charts.evictions.show(lost, times, [
    { label: 'evictions', values: recent.evictionsPerSecond },
    { label: 'errors', values: recent.failuresPerSecond },
  ]);
}

async function ask(): Promise<void> {
  const since = timeline?.endMs.at(-1) ?? 0;
  // A relative URL would inherit a password in the page's address, which `fetch` rejects.
  const response = await fetch(new URL(`/overview.json?since=${since}`, location.origin), {
    signal: AbortSignal.timeout(MAX_WAIT_MS),
  });
  const answer = (await response.json()) as Overview | { readonly error: string };
  if ('error' in answer) throw new Error(answer.error);
  show(answer);
}

async function poll(): Promise<void> {
  for (;;) {
    if (!document.hidden) {
      try {
        await ask();
      } catch (error) {
        state.className = 'state bad';
        state.textContent =
          `${location.host} is unreachable (${error instanceof Error ? error.message : String(error)}). The data ` +
          'below is stale; try another node.';
        document.title = '? dcache';
      }
    }
    await new Promise((resolve) => setTimeout(resolve, PERIOD_MS));
  }
}

void poll();
