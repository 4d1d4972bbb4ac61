/** Changes the memory limit and the eviction policy of a running cluster (docs/internals/storage.md). */
import { DcacheError } from '../../../src/base/errors.js';
import { minMemoryLimitBytes } from '../../../src/replication/memory-reserve.js';
import { atLeader } from '../administrator.js';
import { CALM_RAFT, calmEcc, ECC } from './calm-parameters.js';
import { A, type Director, type Scenario, setOf } from './director.js';

const LEAST_BYTES = minMemoryLimitBytes({ ...ECC.code, layout: ECC.layout });
/** More than one partition can hold under that limit, most of which is reserved. */
const EXCESS_BYTES = 900_000;
const VALUE = 'x'.repeat(12_000);

/** @param revision The number of earlier changes. */
async function configure(sim: Director, revision: number, maxBytes: number, policy: string): Promise<void> {
  const entries = [
    ['config:maxmemory', String(maxBytes)],
    ['config:maxmemory-policy', policy],
  ] as const;
  await atLeader(sim.world, async (control) => {
    sim.expect('a change commits', await control.changeRegistry({ revision, changeId: String(revision), entries }));
  });
  await sim.pass(200);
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

function lowerWithEviction(maxBytes: number, dataBytes: number, laterWrites: number): (sim: Director) => Promise<void> {
  return async (sim) => {
    const lasting = await write(sim, 'lasting', 50_000);
    const cached = await write(sim, 'cached', dataBytes, true);
    await configure(sim, 0, maxBytes, 'volatile-lru');
    sim.expect(
      'I48: writes continue',
      (await write(sim, 'later', laterWrites * VALUE.length, true)).length,
      laterWrites,
    );
    await sim.failOver(A);
    sim.expect('I48: the limit takes effect', (await countPresent(sim, cached)) < cached.length);
    sim.expect('I48: keys without a TTL stay', await countPresent(sim, lasting), lasting.length);
    await sim.ask(sim.primary(A), { type: 'flush' });
  };
}

export const SETTING_SCENARIOS: Record<string, Scenario> = {
  'a limit below the data evicts in raft mode': [CALM_RAFT, lowerWithEviction(1024 ** 2, 1024 ** 2, 5)],
  // The simulator's small segments share pool regions, so a descent frees none. The process test covers that.
  'a first limit evicts in ecc mode': [calmEcc(), lowerWithEviction(LEAST_BYTES, 100_000, 40)],

  'a node resyncs under a limit below the data': async (sim) => {
    await write(sim, 'lasting', EXCESS_BYTES);
    await configure(sim, 0, LEAST_BYTES, 'noeviction');
    sim.expect('I48: growth is refused', await write(sim, 'later', 1), []);
    (await sim.failOver(A)).start();
    await sim.until('I48: redundancy returns', () => sim.ecc.map.groups.every(({ inSync }) => inSync.length === 5));
    await sim.ask(sim.primary(A), { type: 'flush' });
  },

  'the grants of a high limit exceed a lower one': async (sim) => {
    await configure(sim, 0, 1024 ** 3, 'noeviction');
    await configure(sim, 1, LEAST_BYTES, 'noeviction');
    sim.expect('I48: an empty cluster admits writes', (await write(sim, 'later', 1)).length, 1);
  },
};
