/**
 * `npm run bench -- import` measures how many keys a second one `dcache restore` can send. Five nodes in this process
 * acknowledge its bulk sets without executing them, so the command is the limit, as when nodes have cores of their own.
 *
 *   --keys=3000000
 *   --value-bytes=200
 *   --rounds=3
 *   --program=PATH     the `bin/dcache` of another build, which takes turns with this one
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { RpcServer } from '../../src/actors/rpc-server.js';
import { freePorts } from '../../src/bench/cluster/free-ports.js';
import { median } from '../../src/bench/measure/statistics.js';
import { isBulkSet } from '../../src/protocol/requests.js';
import { DcacheClient, startNode } from '../../src/index.js';
import { RdbWriter } from '../../src/redis/rdb/rdb-writer.js';
import { retryTransient } from '../support/retry-transient.js';
import { MACHINE_LINE, parseFlags, positive } from './shared/command-line.js';

const KEYS_PER_WRITE = 10_000;
const APPLIED = { type: 'set', applied: true, version: 1, old: null } as const;

const flags = parseFlags({ keys: '3000000', 'value-bytes': '200', rounds: '3', program: undefined });
const [keys, rounds] = [positive('keys', flags.keys), positive('rounds', flags.rounds)];
const valueBytes = positive('value-bytes', flags['value-bytes']);
const folder = mkdtempSync(join(tmpdir(), 'dcache-import-'));
process.once('exit', () => rmSync(folder, { recursive: true, force: true }));

/** The checksum is 0, which turns off only its comparison. */
function writeFile(path: string): void {
  const value = randomBytes(valueBytes);
  appendFileSync(path, 'REDIS0009');
  for (let first = 0; first < keys; first += KEYS_PER_WRITE) {
    const writer = new RdbWriter(0);
    for (let i = first; i < Math.min(keys, first + KEYS_PER_WRITE); i++)
      writer.begin(0, Buffer.from(`key:${i}`)).string(value);
    appendFileSync(path, writer.written());
  }
  appendFileSync(path, Buffer.concat([Buffer.of(0xff), Buffer.alloc(8)]));
}

/** Returns the address of a client port. */
async function startSink(): Promise<string> {
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver.
  const { ask } = RpcServer.prototype;
  RpcServer.prototype.ask = function (authContext, request, timeoutMs, forwarded, caller) {
    if (!isBulkSet(request)) return ask.call(this, authContext, request, timeoutMs, forwarded, caller);
    caller.onReply({
      type: 'transaction',
      replies: request.sharesReply ? [APPLIED] : request.requests.map(() => APPLIED),
    });
  };
  const addresses = (await freePorts(15)).map((port) => `127.0.0.1:${port}`);
  const nodes = [0, 1, 2, 3, 4].map((i) => {
    const [listen, controlListen, dataListen] = addresses.slice(3 * i) as [string, string, string];
    return { id: `n${i + 1}`, dataDir: join(folder, `n${i + 1}`), listen, controlListen, dataListen };
  });
  const peers = nodes.map(({ id, controlListen }) => `${id}=${controlListen}`);
  const off = { httpListen: 'off', redisListen: 'off', redisClusterListen: 'off', sentinelListen: 'off' };
  await Promise.all(nodes.map((node) => startNode({ ...node, ...off, peers, logLevel: 'error' })));
  const client = new DcacheClient({ endpoints: [addresses[0]!], timeoutMs: 60_000 });
  await retryTransient(() => client.set('ready', 'yes'));
  await client.close();
  return addresses[0]!;
}

/** Returns the seconds that the command has taken, and its CPU time. */
async function restore(program: string, endpoint: string, path: string): Promise<readonly [number, number]> {
  const words = [process.execPath, program, 'restore', path, '--merge', '--endpoints', endpoint];
  const { stderr } = await promisify(execFile)('bash', ['-c', 'TIMEFORMAT="%R %U %S"; time "$@"', 'bash', ...words]);
  const [seconds = NaN, user = NaN, system = NaN] = stderr.trim().split(/\s/).slice(-3).map(Number);
  return [seconds, user + system];
}

const path = join(folder, 'input.rdb');
writeFile(path);
const endpoint = await startSink();
const programs = ['bin/dcache', ...(flags.program === undefined ? [] : [flags.program])];
const samples = programs.map((): (readonly [number, number])[] => []);
for (let round = 0; round < rounds; round++)
  for (const [i, program] of programs.entries()) samples[i]!.push(await restore(program, endpoint, path));
console.log('| Program | Keys a second | CPU time of the command per key, µs |\n| --- | --- | --- |');
for (const [i, program] of programs.entries()) {
  const [seconds, cpu] = [0, 1].map((column) => median(samples[i]!.map((sample) => sample[column]!))) as [
    number,
    number,
  ];
  console.log(`| ${program} | ${Math.round(keys / seconds)} | ${((1e6 * cpu) / keys).toFixed(2)} |`);
}
console.log(MACHINE_LINE);
process.exit(0);
