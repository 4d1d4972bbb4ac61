/**
 * `npm run bench -- client` measures one Node.js client on distinct keys and on one key, with three nodes.
 * `--beside=DIRECTORY` adds the client of another built dcache package, on the same cluster. `--only=PATTERN` selects rows.
 */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import Table from 'cli-table3';
import type * as Library from '../../src/index.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';
import { interleave } from './shared/interleave.js';

const flags = parseFlags({ mode: 'ecc', calls: '100', rounds: '7', ms: '300', beside: undefined, only: '' });
const CALLS = positive('calls', flags.calls);
const WARM_UP_CALLS = 30_000;
const VALUE = 'x'.repeat(100);

type Workload = (client: Library.DcacheClient, i: number) => Promise<unknown>;

const WORKLOADS: Record<string, Workload> = {
  'set, distinct keys': (client, i) => client.set(`key:${i % 5_000}`, VALUE),
  'get, distinct keys': (client, i) => client.get(`key:${i % 5_000}`),
  'getOrSet, hits': (client, i) => client.getOrSet(`key:${i % 5_000}`, () => VALUE),
  'increment, one key': (client) => client.increment('counter'),
  'set, one key': (client) => client.set('hot', VALUE),
  'set and get, one key': (client, i) => (i % 2 === 0 ? client.set('hot', VALUE) : client.get('hot')),
};

async function run(client: Library.DcacheClient, workload: Workload, times: number): Promise<void> {
  let next = 0;
  const caller = async (): Promise<void> => {
    while (next < times) await workload(client, next++);
  };
  await Promise.all(Array.from({ length: CALLS }, caller));
}

const load = (directory: string): typeof Library =>
  createRequire(resolve(directory, 'package.json'))('dcache') as typeof Library;
const libraries = ['.', ...(flags.beside === undefined ? [] : [flags.beside])].map(load);
const cluster = await ProcessCluster.start({ mode: flags.mode === 'raft' ? 'raft' : 'ecc', nodes: 3 });
const clients = libraries.map(({ DcacheClient }) => new DcacheClient({ endpoints: cluster.endpoints }));
try {
  const head = ['calls per second (µs of client CPU time)', 'this client', 'beside'].slice(0, 1 + clients.length);
  const table = new Table({ head, style: { head: [], border: [], compact: true } });
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    if (!new RegExp(flags.only).test(name)) continue;
    const contenders = clients.map((client) => ({ name, run: (times: number) => run(client, workload, times) }));
    for (const contender of contenders) await contender.run(WARM_UP_CALLS);
    const results = await interleave(contenders, positive('rounds', flags.rounds), positive('ms', flags.ms));
    table.push([
      name,
      ...results.map((each) => `${Math.round(1e6 / each.microseconds)} (${each.cpuMicroseconds.toFixed(1)})`),
    ]);
  }
  console.log(`${MACHINE_LINE}\n${table.toString()}`);
} finally {
  await Promise.all(clients.map((client) => client.close()));
  await cluster.stop();
}
