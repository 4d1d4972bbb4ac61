/** The program of `npm run release:record`. Its values are repetitive, so that the archives are small. */
import { equal } from 'node:assert/strict';
import { existsSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { prepareRelease } from '../../bin/tooling/releases.mjs';
import { runMain, say } from '../../bin/tooling/run.mjs';
import { takePorts, useDefaultLayout } from '../process/default-ports.js';
import { setAll, untilWritten } from '../process/ecc-scenario.js';
import { documents } from '../support/documents.js';
import { COLLECTIONS, dump, send } from './contents.js';
import { recordedNames, recordNames } from './public-names.js';
import { RELAXED_TIMEOUTS } from './relaxed-timeouts.js';
import { type ReleaseScenario, withRelease } from './release-scenario.js';
import { isAtLeast, type Release, RELEASES } from './releases.js';
import { archiveOf, clustersOf, pack, STORED_BASE_PORT, type StoredCluster } from './stored-clusters.js';

/** No key may expire while its archive is in use. */
const TTL_MS = 50 * 365 * 86_400_000;

const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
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

async function writeStrings(scenario: ReleaseScenario, prefix: string): Promise<void> {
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

async function recordCluster(scenario: ReleaseScenario, old: Release, cluster: StoredCluster): Promise<void> {
  const { founders } = scenario;
  const flags = { ...RELAXED_TIMEOUTS[cluster.shape.mode], compression: 'on', ...cluster.flags };
  useDefaultLayout(scenario, founders.length, STORED_BASE_PORT);
  await Promise.all(founders.map((id) => scenario.start(id, flags)));
  await scenario.untilReady(...founders);

  // The early keys are written without a dictionary, and end up in a snapshot. The late ones follow both.
  await writeStrings(scenario, 'early');
  const reads = await writeRows(scenario, old, rowsOf('early'));
  await writeBulk(scenario, old, cluster);
  await writeStrings(scenario, 'late');
  const collections = COLLECTIONS.map((commands): Row => ['0.3.0', ...commands]);
  reads.push(...(await writeRows(scenario, old, [...rowsOf('late'), ...collections])));

  scenario.commandsOf = 'old release';
  const { atMs, entries } = await dump(scenario);
  const replies = reads.length > 0 ? await send(scenario, reads) : [];
  if (cluster.isKilled) await scenario.killAll();
  else equal((await scenario.cli(['cluster', 'stop'])).exitCode, 0);
  await Promise.all(founders.map((id) => scenario.node(id).exited));
  pack(scenario, { atMs, entries: [...entries], reads, replies }, archiveOf(old, cluster));
}

await runMain(async () => {
  await takePorts(STORED_BASE_PORT);
  for (const old of RELEASES) {
    if (!recordedNames('release').includes(old.release)) {
      await prepareRelease(old);
      await recordNames(old);
      say(`Recorded the public names of ${old.release}.`);
    }
    for (const cluster of clustersOf(old)) {
      const archive = archiveOf(old, cluster);
      if (existsSync(archive)) continue;
      await withRelease(old, cluster.shape, (scenario) => recordCluster(scenario, old, cluster));
      say(`Recorded ${basename(archive)}, ${Math.ceil(statSync(archive).size / 1_000)} kB.`);
    }
  }
  say('Every release in test/releases.json is recorded.');
});
