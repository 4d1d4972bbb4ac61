/** Brings a cluster of a release into each state of stored-clusters.ts, verifies that state, and archives it. */
import { equal, ok } from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { useDefaultLayout } from '../process/default-ports.js';
import { setAll } from '../process/ecc-scenario.js';
import type { NodeFlags } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { COLLECTIONS, dump, entriesOf, expectSame, send } from './contents.js';
import { mixedWriter, range, writeAllKinds, writeStrings } from './recorded-contents.js';
import { RELAXED_TIMEOUTS } from './relaxed-timeouts.js';
import type { ReleaseScenario } from './release-scenario.js';
import type { Release } from './releases.js';
import {
  archiveOf,
  BACKUP_FILE,
  DUMP_FILE,
  type Expected,
  exportsOf,
  pack,
  setAside,
  STORED_BASE_PORT,
  type StoredCluster,
} from './stored-clusters.js';

/** A recording starts the nodes, sets the files to be archived aside, and returns what they must contain. */
type Recording = (scenario: ReleaseScenario, old: Release, cluster: StoredCluster) => Promise<Expected>;

async function startAll(scenario: ReleaseScenario, cluster: StoredCluster, more: NodeFlags = {}): Promise<void> {
  const flags = { ...RELAXED_TIMEOUTS[cluster.shape.mode], compression: 'on', ...cluster.flags, ...more };
  await Promise.all(scenario.founders.map((id) => scenario.start(id, flags)));
  await scenario.untilReady(...scenario.founders);
}

async function run(scenario: ReleaseScenario, ...args: string[]): Promise<void> {
  const { exitCode, stderr } = await scenario.cli([...args, '--endpoints', scenario.endpoints.join()]);
  equal(exitCode, 0, stderr);
}

async function readContents(scenario: ReleaseScenario, reads: readonly string[]): Promise<Expected> {
  const { atMs, entries } = await dump(scenario);
  return { atMs, entries: [...entries], reads, replies: reads.length > 0 ? await send(scenario, reads) : [] };
}

const dataDirectories = ({ founders }: ReleaseScenario): string[] => founders.map((id) => `data-${id}`);

async function killAndSetAside(scenario: ReleaseScenario): Promise<void> {
  await scenario.killAll();
  setAside(scenario, dataDirectories(scenario));
}

/** Sums the samples of all nodes whose line begins with a match of this pattern. */
async function total(scenario: ReleaseScenario, pattern: string): Promise<number> {
  const samples = (await scenario.metrics(...scenario.founders)).matchAll(new RegExp(`^${pattern}.* (\\d+)$`, 'gm'));
  return [...samples].reduce((sum, [, value]) => sum + Number(value), 0);
}

const recordKilled: Recording = async (scenario, old, cluster) => {
  await startAll(scenario, cluster);
  const expected = await readContents(scenario, await writeAllKinds(scenario, old, cluster));
  await killAndSetAside(scenario);
  return expected;
};

const recordStopped: Recording = async (scenario, old, cluster) => {
  await startAll(scenario, cluster);
  const expected = await readContents(scenario, await writeAllKinds(scenario, old, cluster));
  await run(scenario, 'cluster', 'stop');
  await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
  setAside(scenario, dataDirectories(scenario));
  return expected;
};

/** Which of the writes after the snapshot took effect, and which keys they evicted, follows only from their replay. */
const recordFull: Recording = async (scenario, old, cluster) => {
  await startAll(scenario, cluster);
  const snapshots = (): number[] =>
    scenario.founders.map((id) => scenario.node(id).stderr.split('snapshot taken').length - 1);
  let [step, keys] = [0, 0];
  const write = await mixedWriter(scenario, old);
  /** Returns whether the cluster has refused or evicted most keys, since each step writes a new one. */
  const isFullDuring = async (steps: number): Promise<boolean> => {
    for (const end = step + steps; step < end; step++) await write(step);
    const before = keys;
    keys = (await scenario.untilEqual())[0]?.keys ?? 0;
    return keys - before < steps / 2;
  };
  await scenario.until('every node has a snapshot', async () => {
    await isFullDuring(20);
    return snapshots().every((count) => count > 0);
  });
  const before = snapshots().join();
  await scenario.until('the cluster is full', () => isFullDuring(20));
  ok(await isFullDuring(100), 'the release neither refuses nor evicts');
  const expected = await readContents(scenario, []);
  await killAndSetAside(scenario);
  equal(snapshots().join(), before, 'a later snapshot has replaced the log');
  return expected;
};

const BATCH_KEYS = range(400).map((i) => `page ${i}`);
const MAX_BATCH_ATTEMPTS = 10;

/**
 * Kills all nodes while they log one phase of a transaction. Its client may have no reply, so the release itself starts
 * again and tells the outcome: it must drop a batch that was being staged, and finish one that was being applied.
 */
const recordBatch =
  (phase: 'stage' | 'apply'): Recording =>
  async (scenario, _old, cluster) => {
    const entriesIn = (name: string): Promise<number> =>
      total(scenario, `dcache_staged_entries_total\\{.*phase="${name}"`);
    await startAll(scenario, cluster);
    await writeStrings(scenario, 'early');
    const counters = range(30).map((i) => `count-${i}`);
    const reads = counters.map((key) => `GET ${key}`);
    for (let attempt = 1; attempt <= MAX_BATCH_ATTEMPTS; attempt++) {
      const previous = BATCH_KEYS.map((key) => [key, `before ${attempt}`] as const);
      await setAll(scenario, scenario.client(), previous);
      const before = await dump(scenario);
      const value = `attempt ${attempt}`.padEnd(50_000, '.');
      const writes = [...counters.map((key) => ['INCR', key]), ...BATCH_KEYS.map((key) => ['SET', key, value])];
      const logged = await entriesIn(phase);
      const socket = await RedisSocket.open(scenario.planOf('n1').redis);
      socket.send(Buffer.concat([['MULTI'], ...writes, ['EXEC']].map((command) => request(...command))));
      await scenario.until(`the batch is in its ${phase} phase`, async () => (await entriesIn(phase)) > logged + 5);
      await killAndSetAside(scenario);
      socket.close();

      await startAll(scenario, cluster);
      const expected = await readContents(scenario, reads);
      const after = { atMs: expected.atMs, entries: new Map(expected.entries) };
      const written = BATCH_KEYS.filter((key) => after.entries.get(key)?.value === value).length;
      if (phase === 'stage' && written === 0) {
        expectSame(after, before);
        return expected;
      }
      equal(written, BATCH_KEYS.length);
      if (phase === 'apply' && (await entriesIn('apply')) > 0) return expected;
    }
    throw new Error(`no kill has interrupted the ${phase} phase`);
  };

/** Kills all nodes when some hash slots have moved to new groups, and others have not. */
const recordReshape: Recording = async (scenario, _old, cluster) => {
  const slowly = { 'recovery-rate': '100kb' };
  const isPartlyDone = async (): Promise<boolean> => {
    const moved = (await scenario.status('n1'))?.map?.reshape?.finishedSlots ?? 0;
    return moved > 0 && moved < SLOT_COUNT;
  };
  await startAll(scenario, cluster, slowly);
  await writeStrings(scenario, 'early');
  const samples = range(1_200).map((i) => [`sample ${i * 7_919}`, `${i}`.padEnd(8_000, '.')] as const);
  await setAll(scenario, scenario.client(), samples);
  await send(
    scenario,
    COLLECTIONS.map(([write]) => write),
  );
  const expected = await readContents(
    scenario,
    COLLECTIONS.map(([, read]) => read),
  );
  scenario.spawn('reshape', ['cluster', 'reshape', '--yes', '--k', '3', '--endpoints', scenario.endpoints.join()]);
  await scenario.until('a new group has slots', isPartlyDone);
  await killAndSetAside(scenario);

  // No migration begins while a node is down.
  const others = scenario.founders.slice(0, -1);
  await Promise.all(others.map((id) => scenario.start(id, cluster.flags)));
  await scenario.untilServing(...others);
  await scenario.until('the map shows the unfinished reshape', isPartlyDone, 10_000);
  return expected;
};

const recordExports: Recording = async (scenario, old, cluster) => {
  await startAll(scenario, cluster);
  const expected = await readContents(scenario, await writeAllKinds(scenario, old, cluster));
  await run(scenario, 'kv', 'dump', '--output', DUMP_FILE);
  equal(entriesOf(readFileSync(join(scenario.folder, DUMP_FILE), 'utf8')).size, expected.entries.length);
  if (exportsOf(old).includes(BACKUP_FILE)) await run(scenario, 'backup', BACKUP_FILE, '--allow', 'metadata');
  setAside(scenario, exportsOf(old));
  return expected;
};

const RECORDINGS: Readonly<Record<StoredCluster['state'], Recording>> = {
  killed: recordKilled,
  stopped: recordStopped,
  full: recordFull,
  staging: recordBatch('stage'),
  applying: recordBatch('apply'),
  reshaping: recordReshape,
  exported: recordExports,
};

export async function recordCluster(scenario: ReleaseScenario, old: Release, cluster: StoredCluster): Promise<void> {
  useDefaultLayout(scenario, scenario.founders.length, STORED_BASE_PORT);
  scenario.commandsOf = 'old release';
  pack(scenario, await RECORDINGS[cluster.state](scenario, old, cluster), archiveOf(old, cluster));
}
