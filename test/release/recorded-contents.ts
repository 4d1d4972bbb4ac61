/** Writes what the archives in stored/ contain. The values are repetitive, so that the archives are small. */
import { doesNotMatch } from 'node:assert/strict';
import { DcacheError } from '../../src/base/errors.js';
import type { DcacheClient } from '../../src/client/client.js';
import { setAll, untilWritten } from '../process/ecc-scenario.js';
import { documents } from '../support/documents.js';
import { RedisSocket } from '../support/redis-socket.js';
import { COLLECTIONS, send } from './contents.js';
import type { ReleaseScenario } from './release-scenario.js';
import { isAtLeast, type Release } from './releases.js';
import type { StoredCluster } from './stored-clusters.js';

/** No key may expire while its archive is in use. */
const TTL_MS = 50 * 365 * 86_400_000;

export const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const sample = (i: number): string => documents(i % 4, 100).padEnd(8_000, '.');

const ELEMENTS = range(300).map((i) => `${1e12 + i}`);
const PAIRS = ELEMENTS.map((each) => `${each} ${each}`).join(' ');
const json = (rows: number): string =>
  `{"9":1.0,"1":9007199254740993,"rows":${JSON.stringify(range(rows).map((i) => ({ id: i % 4, name: 'größe' })))}}`;
/** Returns text that does not compress to a record too small for an override. */
const digits = (length: number): string => (7n ** 5_000n).toString().slice(0, length);

type Row = readonly [since: string, write: string, read: string];

/** Returns commands on keys with this prefix. A release that stores something new adds a row. */
const rowsOf = (prefix: string): readonly Row[] => [
  ['0.2.0', `HSET ${prefix}-hash ${PAIRS}`, `HMGET ${prefix}-hash ${ELEMENTS.join(' ')}`],
  ['0.3.0', `RPUSH ${prefix}-list ${ELEMENTS.join(' ')}`, `LINDEX ${prefix}-list 200`],
  ['0.3.0', `SADD ${prefix}-set ${ELEMENTS.join(' ')}`, `SMISMEMBER ${prefix}-set ${ELEMENTS.join(' ')}`],
  ['0.3.0', `ZADD ${prefix}-sorted ${PAIRS}`, `ZMSCORE ${prefix}-sorted ${ELEMENTS.join(' ')}`],
  ['0.3.0', `XADD ${prefix}-stream 1-1 a b`, `XRANGE ${prefix}-stream - +`],
  ['0.4.0', `HSET ${prefix}-hash large ${'x'.repeat(20_000)}`, `HSTRLEN ${prefix}-hash large`],
  ['0.4.0', `HSETEX ${prefix}-fields PXAT 4102444800000 FIELDS 1 f v`, `HPEXPIRETIME ${prefix}-fields FIELDS 1 f`],
  ['0.4.0', `SETBIT ${prefix}-bitmap 1000000 1`, `BITPOS ${prefix}-bitmap 1`],
  ['0.4.0', `PFADD ${prefix}-distinct a b c`, `PFCOUNT ${prefix}-distinct`],
  ['0.7.0', `JSON.SET ${prefix}-json $ ${json(2)}`, `JSON.GET ${prefix}-json`],
  ['0.7.0', `JSON.SET ${prefix}-large-json $ ${json(5_000)}`, `JSON.GET ${prefix}-large-json`],
  // Once there is a dictionary, this string is compressed in blocks, which the next two rows patch.
  ['0.8.0', `SET ${prefix}-blocks ${json(8_000)}`, `STRLEN ${prefix}-blocks`],
  ['0.8.0', `SETRANGE ${prefix}-blocks 100000 patched`, `GETRANGE ${prefix}-blocks 99990 100020`],
  ['0.8.0', `APPEND ${prefix}-blocks appended`, `GETRANGE ${prefix}-blocks -20 -1`],
  // The updates of this document are logged as splices, and the removal in many places as a filter.
  ['0.8.0', `JSON.SET ${prefix}-spliced $ ${json(8_000)}`, `JSON.GET ${prefix}-spliced`],
  ['0.8.0', `JSON.ARRINSERT ${prefix}-spliced $.rows 4000 "inserted"`, `JSON.GET ${prefix}-spliced $.rows[4000]`],
  ['0.8.0', `JSON.DEL ${prefix}-spliced $.rows[1000:3000]`, `JSON.ARRLEN ${prefix}-spliced $.rows`],
  ['0.8.0', `JSON.DEL ${prefix}-spliced $.rows[*].id`, `JSON.GET ${prefix}-spliced $.rows[-1]`],
  // The appends are stored as a tail, and in ecc mode the TTL as an override.
  ['0.10.0', `SET ${prefix}-tail ${'t'.repeat(1_000)}`, `STRLEN ${prefix}-tail`],
  ['0.10.0', `APPEND ${prefix}-tail appended`, `GET ${prefix}-tail`],
  ['0.10.0', `SET ${prefix}-override ${digits(2_000)}`, `GET ${prefix}-override`],
  ['0.10.0', `PEXPIREAT ${prefix}-override 4102444800000`, `PEXPIRETIME ${prefix}-override`],
];

/** Writes the rows that the release supports, and returns the commands that read them. */
async function writeRows(scenario: ReleaseScenario, old: Release, rows: readonly Row[]): Promise<string[]> {
  const supported = rows.filter(([since]) => isAtLeast(old, since));
  const writes = supported.map(([, write]) => write);
  if (writes.length > 0) await send(scenario, writes);
  return supported.map(([, , read]) => read);
}

export async function writeStrings(scenario: ReleaseScenario, prefix: string): Promise<void> {
  const client = scenario.client();
  const keys = range(30).map((i) => `${prefix} ${i}`);
  await setAll(scenario, client, [...keys.map((key, i) => [key, sample(i)] as const), [`${prefix} empty`, '']]);
  const again = keys.slice(0, 10).map((key) => [key, 'again'] as const);
  await untilWritten(scenario, () => client.mset(again, { ttlMs: TTL_MS }));
  await untilWritten(scenario, () => client.mdel(keys.slice(5, 15)));
  await client.increment('counter', 2n ** 60n);
  await client.append('appended', prefix);
  await client.set(Buffer.from(`${prefix}\0\xff\n`, 'latin1'), 'under a binary key');
}

/** Writes enough for a snapshot, and for a dictionary, which needs 1 MiB on the leader. */
async function writeBulk(scenario: ReleaseScenario, old: Release, { shape }: StoredCluster): Promise<void> {
  const client = scenario.client();
  const samples = range(shape.mode === 'raft' ? 200 : 600).map((i) => [`sample ${i * 7_919}`, sample(i)] as const);
  await setAll(scenario, client, samples);
  if (isAtLeast(old, '0.2.0')) {
    await scenario.until('the release compresses', async () => {
      return (await scenario.untilServing()).nodes.some(({ packedRawBytes }) => packedRawBytes > 0);
    });
  }
  await setAll(scenario, client, [['large', 'large '.repeat(250_000)]]);
  if (shape.mode === 'raft')
    for (const id of scenario.founders) await scenario.node(id).waitForOutput('snapshot taken');
}

/** Writes every kind of data that the release has, and returns the Redis commands that read what a dump does not show. */
export async function writeAllKinds(
  scenario: ReleaseScenario,
  old: Release,
  cluster: StoredCluster,
): Promise<string[]> {
  // The early keys are written without a dictionary, and end up in a snapshot. The late ones follow both.
  await writeStrings(scenario, 'early');
  const reads = await writeRows(scenario, old, rowsOf('early'));
  await writeBulk(scenario, old, cluster);
  await writeStrings(scenario, 'late');
  const collections = COLLECTIONS.map((commands): Row => ['0.3.0', ...commands]);
  return [...reads, ...(await writeRows(scenario, old, [...rowsOf('late'), ...collections]))];
}

/** Returns a mix of writes that add, grow, shrink and delete keys, and of reads that count as use. */
function mixedCommands(old: Release, step: number): string[][] {
  const key = `key ${step}`;
  const earlier = `key ${(step * 7) % (step + 1)}`;
  const value = `${step} `.padEnd(step % 50 === 0 ? 400_000 : 6_000 + (step % 7) * 7_000, '.');
  const commands = [step % 3 === 0 ? ['SET', key, value, 'PX', `${TTL_MS}`] : ['SET', key, value]];
  if (step % 2 === 0) commands.push(['GET', `key ${step % 100}`]);
  if (step % 5 === 0) commands.push(['APPEND', earlier, `appended ${step}`]);
  if (step % 11 === 0) commands.push(['SET', earlier, value.slice(0, 5_000)]);
  if (step % 13 === 0) commands.push(['DEL', `key ${step - 40}`]);
  if (step % 4 === 0 && isAtLeast(old, '0.2.0')) commands.push(['HSET', `hash ${step % 64}`, key, value.slice(0, 900)]);
  if (step % 6 === 0 && isAtLeast(old, '0.3.0')) commands.push(['RPUSH', `list ${step % 36}`, value.slice(0, 900)]);
  return commands;
}

async function sendWithClient(client: DcacheClient, [name, key = '', value = '', option]: string[]): Promise<void> {
  try {
    if (name === 'SET') await client.set(key, value, option === undefined ? {} : { ttlMs: TTL_MS });
    else if (name === 'APPEND') await client.append(key, value);
    else await (name === 'DEL' ? client.mdel([key]) : client.get(key));
  } catch (error) {
    if (!(error instanceof DcacheError) || error.code !== 'STORE_FULL') throw error;
  }
}

/** Returns a function that sends one step of the mixed commands. The release may refuse them for lack of memory. */
export async function mixedWriter(scenario: ReleaseScenario, old: Release): Promise<(step: number) => Promise<void>> {
  const client = scenario.client();
  const socket = isAtLeast(old, '0.2.0') ? await RedisSocket.open(scenario.planOf('n1').redis) : undefined;
  return async (step) => {
    for (const command of mixedCommands(old, step)) {
      if (socket === undefined) await sendWithClient(client, command);
      else doesNotMatch(await socket.ask(...command), /^-(?!OOM)/);
    }
  };
}
