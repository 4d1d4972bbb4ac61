/**
 * Renders the response to a scrape of /metrics in the Prometheus text format 0.0.4: the recorder's metrics, and the
 * process metrics from prom-client. prom-client costs 11 MB of memory, which a node that is never scraped does not
 * need, so it is loaded on the first scrape and the node's own metrics are formatted here.
 */
import type { Registry } from 'prom-client';
import { assertNever } from '../../base/assert.js';
import { METRICS, METRIC_NAMES, type MetricName } from '../../base/metrics.js';
import type { Labels, MetricsRecorder, RecordedHistogram } from './recorder.js';

export interface Exposition {
  readonly contentType: string;
  readonly body: string;
}

const CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8';

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');

function sample(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text).replaceAll('"', '\\"')}"`);
  return `${name}${pairs.length > 0 ? `{${pairs.join(',')}}` : ''} ${value}`;
}

/** Renders a histogram. Prometheus buckets are cumulative: each counts everything up to its bound. */
function histogramSamples(name: string, labels: Labels, recorded: RecordedHistogram): string[] {
  let cumulative = 0;
  const buckets = recorded.counts.map((count, i) => {
    cumulative += count;
    const bound = recorded.bounds[i];
    return sample(`${name}_bucket`, { ...labels, le: bound === undefined ? '+Inf' : String(bound) }, cumulative);
  });
  return [...buckets, sample(`${name}_sum`, labels, recorded.sum), sample(`${name}_count`, labels, cumulative)];
}

function samplesOf(recorder: MetricsRecorder, key: MetricName): string[] {
  const { name, type } = METRICS[key];
  switch (type) {
    case 'counter':
      return recorder.countersOf(key).map(({ labels, value }) => sample(name, labels, value.total));
    case 'gauge':
      return recorder.gaugesOf(key).map(({ labels, value }) => sample(name, labels, value()));
    case 'histogram':
      return recorder.histogramsOf(key).flatMap(({ labels, value }) => histogramSamples(name, labels, value));
    default:
      return assertNever(type, 'metric type');
  }
}

/** Renders the recorder's metrics as text, omitting metrics that have no series yet. */
export function renderRecorded(recorder: MetricsRecorder): string {
  const lines: string[] = [];
  for (const key of METRIC_NAMES) {
    const samples = samplesOf(recorder, key);
    const { name, help, type } = METRICS[key];
    if (samples.length > 0) lines.push(`# HELP ${name} ${escaped(help)}`, `# TYPE ${name} ${type}`, ...samples, '');
  }
  return lines.join('\n');
}

/**
 * One registry per process, since CPU, memory, handles, garbage collection and the event loop are shared by all nodes
 * in it.
 */
let processMetrics: Promise<Registry> | undefined;

async function loadProcessMetrics(): Promise<Registry> {
  const { default: client } = await import('prom-client');
  const registry = new client.Registry();
  // prom-client counts CPU time from now, but other exporters count from the start of the process.
  const { user, system } = process.cpuUsage();
  client.collectDefaultMetrics({ register: registry });
  const before = { process_cpu_user_seconds_total: user, process_cpu_system_seconds_total: system };
  for (const [name, micros] of Object.entries({ ...before, process_cpu_seconds_total: user + system })) {
    const counter = registry.getSingleMetric(name);
    if (counter instanceof client.Counter) counter.inc(micros / 1e6);
  }
  return registry;
}

/** Renders the process metrics, or nothing if the package's files have been replaced since startup. */
async function renderProcessMetrics(): Promise<string> {
  try {
    processMetrics ??= loadProcessMetrics();
    return `\n${await (await processMetrics).metrics()}`;
  } catch {
    processMetrics = undefined;
    return '';
  }
}

/** Returns the response to one scrape. */
export async function expose(recorder: MetricsRecorder): Promise<Exposition> {
  return { contentType: CONTENT_TYPE, body: `${renderRecorded(recorder)}${await renderProcessMetrics()}` };
}
