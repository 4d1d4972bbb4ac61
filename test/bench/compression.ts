/**
 * `npm run bench -- compression` measures the memory that compression saves a cluster, compared with Redis with enough
 * copies to tolerate two failures, and the cost per request. The sessions, REST responses and HTML are synthetic.
 * Options:
 *
 *   --from=64mb --to=128mb     how much of values there is, before and after
 *   --values=FILE              a JSON list of texts instead: each counts as often as it takes
 *   --only=memory|cost
 *   --rounds=5                 for the cost
 *
 * The cluster has five nodes with RS(3,2). The benchmark requires Linux and redis-server.
 */
import { parseArgs } from 'node:util';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { parseBytes } from '../../src/node/config/option-checks.js';
import { measureCost, type CostRow } from './compression/cost.js';
import { measureMemory, type MemoryRow } from './compression/memory.js';
import { SyntheticValues } from './compression/synthetic-values.js';
import { valueSources } from './compression/value-sources.js';

const { values: flags } = parseArgs({
  options: {
    from: { type: 'string', default: '64mb' },
    to: { type: 'string', default: '128mb' },
    values: { type: 'string' },
    only: { type: 'string' },
    rounds: { type: 'string', default: '5' },
  },
});
const print = (line: string): void => void process.stderr.write(`${line}\n`);

function bytesOf(flag: 'from' | 'to'): number {
  const bytes = parseBytes(flags[flag]);
  if (bytes === undefined) throw new RangeError(`--${flag} takes bytes like 64mb, not "${flags[flag]}"`);
  return bytes;
}

/** Measures the cost of sessions of several lengths. */
function costs(rounds: number): readonly CostRow[] {
  const made = new SyntheticValues(2);
  const sessions = Array.from({ length: 20_000 }, () => new TextEncoder().encode(made.next('sessions')));
  return [300, 1_000].map((length) => {
    const near = sessions.filter((value) => value.length > length * 0.8 && value.length < length * 1.2);
    return measureCost(near, rounds);
  });
}

function memoryTable(rows: readonly MemoryRow[]): string {
  const head = ['values', 'bytes each', 'dcache', 'Redis', 'ratio', 'processes: dcache', 'Redis', 'ratio'];
  const cells = rows.map((row) => [
    ...[row.family, Math.round(row.valueBytes), row.cluster.toFixed(2), row.redis.toFixed(2)],
    (row.cluster / row.redis).toFixed(2),
    ...[row.clusterResident.toFixed(2), row.redisResident.toFixed(2)],
    (row.clusterResident / row.redisResident).toFixed(2),
  ]);
  return `Memory for each further byte of values\n\n${plainTable(head, cells)}`;
}

function costTable(rows: readonly CostRow[]): string {
  const cells = rows.map(({ valueBytes, set, get }) => [Math.round(valueBytes), set.toFixed(1), get.toFixed(1)]);
  return `Processor time that each value takes more, microseconds\n\n${plainTable(['bytes', 'set', 'get'], cells)}`;
}

await untilStopped(async (signal) => {
  const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
  const tables = [`${cpus} cores (${cpuModel}), load ${loadAverage.toFixed(1)}, Node ${node}`];
  if (flags.only !== 'cost') {
    const rows: MemoryRow[] = [];
    for (const { name: family, begin } of valueSources(flags.values)) {
      print(`${family}: up to ${flags.to}`);
      rows.push(
        await measureMemory(family, () => begin(1), { fromBytes: bytesOf('from'), toBytes: bytesOf('to') }, signal),
      );
    }
    tables.push(memoryTable(rows));
  }
  if (flags.only !== 'memory') {
    print('what a value costs');
    tables.push(costTable(costs(Number(flags.rounds))));
  }
  process.stdout.write(`${tables.join('\n\n')}\n`);
});
