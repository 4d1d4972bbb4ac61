/** Changes the memory limit and the eviction policy of a running cluster (docs/internals/storage.md). */
import { DcacheError } from '../../../src/base/errors.js';
import type { RegistryEntry } from '../../../src/core/cluster/membership/registry.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import { atLeader } from '../administrator.js';
import { FAULT_FREE_RAFT, faultFreeEcc, ECC } from './calm-parameters.js';
import { A, type Director, type Scenario, setOf } from './director.js';

export const MIN_BYTES = minMemoryLimitBytes({ ...ECC.code, layout: ECC.layout });
/** More than one partition can hold under that limit, most of which is reserved. */
const EXCESS_BYTES = 900_000;
const VALUE = 'x'.repeat(12_000);

/** @param revision The number of earlier changes. */
async function commit(sim: Director, revision: number, maxBytes: number | '', policy: string): Promise<void> {
  const entries: RegistryEntry[] = [
    ['config:maxmemory', String(maxBytes)],
    ['config:maxmemory-policy', policy],
    ['config:maxmemory-was-set', 'yes'],
  ];
  await atLeader(sim.world, async (control) => {
    sim.expect('a change commits', await control.changeRegistry({ revision, changeId: String(revision), entries }));
  });
}

export async function configure(...change: Parameters<typeof commit>): Promise<void> {
  await commit(...change);
  await change[0].pass(200);
}

/** Writes to the partition of A until a write is refused, or `bytes` are written. Returns the keys written. */
async function write(sim: Director, name: string, bytes: number, hasTtl = false): Promise<string[]> {
  const keys: string[] = [];
  while (keys.length * VALUE.length < bytes) {
    const key = `${A}${name}${keys.length}`;
    const set = setOf(key, VALUE);
    const reply = await sim.ask(sim.primary(A), hasTtl ? { ...set, lifetime: { type: 'ttl', ttlMs: 1e6 } } : set);
    if (reply instanceof DcacheError) break;
    keys.push(key);
  }
  return keys;
}

async function countPresent(sim: Director, keys: readonly string[]): Promise<number> {
  let count = 0;
  for (const key of keys) {
    const replies = await sim.exec(`exists ${key}`);
    sim.expect('I48: a change fails no read', replies !== undefined);
    if (replies?.[0] === 1) count++;
  }
  return count;
}

/** Reads the keys over and over while `steps` run. */
async function whileReading(sim: Director, keys: readonly string[], steps: () => Promise<void>): Promise<void> {
  const done = new AbortController();
  const read = async (): Promise<void> => {
    for (; !done.signal.aborted; await sim.pass())
      sim.expect('I48: keys without a TTL stay', await countPresent(sim, keys), keys.length);
  };
  await Promise.all([read(), steps().finally(() => done.abort())]);
}

async function expectWrites(sim: Director, name: string, count: number): Promise<string[]> {
  const keys = await write(sim, name, count * VALUE.length, true);
  sim.expect(`I48: writes continue (${name})`, keys.length, count);
  return keys;
}

function isWithin(sim: Director, maxBytes: number): boolean {
  if (sim.world.parameters.mode === 'raft') return true;
  return sim.world.nodes.every((node) => sim.plane(node).proc.memory?.limitBytes === maxBytes);
}

function lowerWithEviction(maxBytes: number, dataBytes: number, minLeft = 5): (sim: Director) => Promise<void> {
  return async (sim) => {
    const lasting = await write(sim, 'lasting', 50_000);
    // A key in use would stay under any policy. This one is not read, and shares a segment with keys that have a TTL.
    await sim.exec(`set ${A}before 1 ex 9000`, `set ${A}unread 1`, `set ${A}after 1 ex 9000`);
    const cached = await write(sim, 'cached', dataBytes, true);
    await whileReading(sim, lasting, async () => {
      await configure(sim, 0, maxBytes, 'volatile-lru');
      cached.push(...(await expectWrites(sim, 'lowered', 5)));
      await sim.until('I48: the effective limit reaches the target', () => isWithin(sim, maxBytes));
      const left = await countPresent(sim, cached);
      sim.expect(`I48: some keys are evicted, not ${cached.length - left}`, left >= minLeft && left < cached.length);
      await configure(sim, 1, 0, 'volatile-lru');
      cached.push(...(await expectWrites(sim, 'removed', 20)));
      sim.expect('I48: nothing is evicted without a limit', await countPresent(sim, cached), left + 20);
      await configure(sim, 2, maxBytes, 'volatile-lru');
    });
    await sim.failOver(A);
    sim.expect('I48: an unused key without a TTL stays', await sim.exec(`get ${A}unread`), ['1']);
    sim.expect('I48: keys without a TTL stay', await countPresent(sim, lasting), lasting.length);
    await sim.ask(sim.primary(A), { type: 'flush' });
  };
}

function resyncUnder(maxBytes: number | ''): (sim: Director) => Promise<void> {
  return async (sim) => {
    await configure(sim, 0, 0, 'noeviction');
    await write(sim, 'lasting', EXCESS_BYTES);
    await configure(sim, 1, maxBytes, 'noeviction');
    sim.expect('I48: growth is refused', await write(sim, 'later', 1), []);
    (await sim.failOver(A)).start();
    await sim.until('I48: redundancy is restored', () => sim.ecc.map.groups.every(({ inSync }) => inSync.length === 5));
    await sim.ask(sim.primary(A), { type: 'flush' });
  };
}

export const SETTING_SCENARIOS: Record<string, Scenario> = {
  'a limit below the data evicts in raft mode': [FAULT_FREE_RAFT, lowerWithEviction(1024 ** 2, 1024 ** 2)],
  // Only 10 keys would be left if the free pages between segments counted as used.
  'a limit below the data evicts in ecc mode': lowerWithEviction(MIN_BYTES, EXCESS_BYTES, 13),
  'a node resyncs under a limit below the data': resyncUnder(MIN_BYTES),
  'a node resyncs after a reset to a limit below the data': [
    { ...faultFreeEcc(), memoryRules: [{ maxBytes: MIN_BYTES, policy: 'noeviction' }] },
    resyncUnder(''),
  ],

  'the limit of a full cluster is raised': async (sim) => {
    await configure(sim, 0, MIN_BYTES, 'noeviction');
    await write(sim, 'lasting', Infinity);
    await commit(sim, 1, 2 * MIN_BYTES, 'noeviction');
    await sim.until('all nodes have the limit', () => isWithin(sim, 2 * MIN_BYTES));
    await expectWrites(sim, 'raised', 1);
  },

  'the grants of a high limit exceed a lower one': async (sim) => {
    await configure(sim, 0, 1024 ** 3, 'noeviction');
    // A primary that can be reached would return its grants by itself (I110).
    const members = [sim.primary(A), sim.parityHolder(0), sim.parityHolder(1)];
    for (const other of sim.world.nodes.filter((node) => !members.includes(node)))
      for (const { host } of members) sim.ecc.net.cut(other.host, host);
    await configure(sim, 1, MIN_BYTES, 'noeviction');
    sim.expect('I48: an empty cluster admits writes', (await write(sim, 'later', 1)).length, 1);
  },
};
