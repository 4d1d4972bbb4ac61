/**
 * Lists the public interface of a running cluster, one item per line: `--json` fields, exit codes, HTTP routes and
 * metrics.
 */
import type { ReleaseScenario } from './release-scenario.js';

/** The commands run in this order on an empty cluster, each once with --json. */
const COMMANDS: readonly (readonly string[])[] = [
  ['kv', 'set', 'fruit', 'cherry'],
  ['kv', 'set', 'fruit', 'plum', '--get-old', '--ttl', '1h'],
  ['kv', 'set', 'fruit', 'fig', '--nx'],
  ['kv', 'set', 'fruit', 'fig', '--nx', '--xx'],
  ['kv', 'get', 'fruit'],
  ['kv', 'get', 'fruit', '--meta'],
  ['kv', 'get', 'nothing'],
  ['kv', 'mset', 'a=1', 'b=2'],
  ['kv', 'mget', 'a', 'b', 'nothing'],
  ['kv', 'exists', 'a'],
  ['kv', 'exists', 'nothing'],
  ['kv', 'incr', 'a', '5'],
  ['kv', 'incr', 'fruit'],
  ['kv', 'append', 'fruit', 's'],
  ['kv', 'ttl', 'fruit'],
  ['kv', 'persist', 'fruit'],
  ['kv', 'expire', 'fruit', '2h'],
  ['kv', 'scan'],
  ['kv', 'scan', '--values', '--limit', '2'],
  ['kv', 'dump', '--output', 'all.jsonl'],
  ['kv', 'load', 'all.jsonl'],
  ['kv', 'del', 'a'],
  ['kv', 'del', 'nothing'],
  ['kv', 'frobnicate'],
  ['cluster', 'status'],
  ['cluster', 'map'],
  ['cluster', 'recover'],
  ['cluster', 'recover', '--explain'],
  ['cluster', 'scrub'],
  ['cluster', 'remove', 'nobody'],
  ['doctor', '--data-dir', 'data-n1'],
  ['bench', 'run', '--keys', '100', '--duration', '1s', '--warm-up', '0s', '--output', 'bench.json'],
  ['bench', 'report', 'bench.json'],
];

/** A node has these fields only while it is busy, slow or recently measured, which varies between runs. */
const TRANSIENT_FIELD = /\.nodes\[]\.(saturation|suspect|latency)\b/;

/** The paths of all fields, each with its type, like `.nodes[].pid number`. */
export function fieldsOf(value: unknown, path = ''): string[] {
  if (Array.isArray(value)) return value.flatMap((element) => fieldsOf(element, `${path}[]`));
  if (typeof value !== 'object' || value === null) return [`${path} ${value === null ? 'null' : typeof value}`];
  return Object.entries(value).flatMap(([name, field]) => fieldsOf(field, `${path}.${name}`));
}

async function surfaceOfCommand(scenario: ReleaseScenario, args: readonly string[]): Promise<string[]> {
  const name = args.join(' ');
  // `cli` names the nodes to the others.
  const endpoints = ['doctor', 'bench run'].some((command) => name.startsWith(command))
    ? ['--endpoints', scenario.endpoints.join(',')]
    : [];
  const { exitCode, stdout } = await scenario.cli([...args, ...endpoints, '--json']);
  const texts = stdout.trim() === '' ? [] : isJson(stdout) ? [stdout] : stdout.trim().split('\n');
  const fields = texts.flatMap((text) => fieldsOf(JSON.parse(text)));
  return [`${name}: exit code ${exitCode}`, ...fields.map((field) => `${name}: ${field}`)];
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

async function surfaceOfHttp(address: string): Promise<string[]> {
  const get = (path: string): Promise<Response> => fetch(`http://${address}${path}`);
  const routes = ['/healthz', '/readyz', '/livez', '/nothing'].map(async (path) => {
    const answer = await get(path);
    return [`GET ${path}: ${answer.status}`, ...fieldsOf(await answer.json()).map((field) => `GET ${path}: ${field}`)];
  });
  return [...(await Promise.all(routes)).flat(), ...metricsIn(await (await get('/metrics')).text())];
}

/**
 * Returns the names and types. dcache's counters and histograms appear only once they have a sample, which varies
 * between runs.
 */
function metricsIn(text: string): string[] {
  const types = Array.from(text.matchAll(/^# TYPE (.*)$/gm), ([, nameAndType = '']) => nameAndType);
  return types.filter((type) => !type.startsWith('dcache_') || type.endsWith(' gauge'));
}

/** Returns each line once. The cluster must be healthy and empty. */
export async function surfaceOf(scenario: ReleaseScenario): Promise<ReadonlySet<string>> {
  const lines: string[] = [];
  for (const command of COMMANDS) lines.push(...(await surfaceOfCommand(scenario, command)));
  await scenario.untilReady('n1');
  lines.push(...(await surfaceOfHttp(scenario.planOf('n1').http)));
  return new Set(lines.filter((line) => !TRANSIENT_FIELD.test(line)));
}
