/** Runs requests that need more memory than is free, in a cache that evicts (docs/internals/storage.md, I80). */
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import { ECC, FAULT_FREE_RAFT, faultFreeEcc } from './calm-parameters.js';
import { A, type Director, type Scenario, setOf, type Steps } from './director.js';

const VALUE = 'x'.repeat(4_000);
export const LIMITS = { ecc: minMemoryLimitBytes({ ...ECC.code, layout: ECC.layout }) + 768 * 1024, raft: 1024 ** 2 };
const keyOf = (i: number): string => `${A}${i}`;

export function evictingInBothModes(name: string, steps: Steps): Record<string, Scenario> {
  const thenFlush: Steps = async (sim) => {
    await steps(sim);
    await sim.ask(sim.primary(A), { type: 'flush' });
  };
  return Object.fromEntries(
    [faultFreeEcc(), FAULT_FREE_RAFT].map((base): [string, Scenario] => [
      `${name} in ${base.mode} mode`,
      [{ ...base, memoryRules: [{ maxBytes: LIMITS[base.mode], policy: 'ttl' }] }, thenFlush],
    ]),
  );
}

async function countKeys(sim: Director): Promise<number> {
  const reply = await sim.ask(sim.primary(A), { type: 'count' });
  return 'keys' in reply ? reply.keys : NaN;
}

/** Writes until a key is evicted, and returns the keys that are left. The first of them are evicted next. */
export async function fillCache(sim: Director): Promise<readonly string[]> {
  const others = await countKeys(sim);
  let count = 0;
  while ((await countKeys(sim)) === others + count)
    await sim.ask(sim.primary(A), { ...setOf(keyOf(count++), VALUE), lifetime: { type: 'ttl', ttlMs: 1e6 } });
  await sim.pass(2_000);
  const keys = Array.from({ length: count }, (_, i) => keyOf(i));
  const found = await sim.exec(...keys.map((key) => `exists ${key}`));
  return keys.filter((_, i) => found?.[i] === 1);
}

const copies = (keys: readonly string[]): string[] => keys.map((key) => `copy ${key} ${key}copy`);

export const EVICTION_SCENARIOS: Record<string, Scenario> = {
  ...evictingInBothModes('a batch copies the keys that would be evicted next', async (sim) => {
    const keys = await fillCache(sim);
    const sources = keys.slice(0, keys.length / 12);
    sim.expect(
      'the batch commits',
      await sim.stage(...copies(sources)),
      sources.map(() => 1),
    );
    sim.expect('I80 a: its sources stay', await sim.exec(`exists ${sources.join(' ')}`), [sources.length]);
  }),

  ...evictingInBothModes('a batch does not fit beside its own keys', async (sim) => {
    const keys = await fillCache(sim);
    sim.expect('the batch is refused', (await sim.stage(...copies(keys.slice(0, 0.85 * keys.length)))) === undefined);
    await sim.pass(2_000);
    sim.expect('I80 b: a refused batch evicts nothing', await countKeys(sim), keys.length);
  }),

  ...evictingInBothModes('a write extends the key that would be evicted next', async (sim) => {
    const key = Buffer.from((await fillCache(sim))[0] ?? '');
    const reply = await sim.ask(sim.primary(A), {
      type: 'transaction',
      key,
      unchanged: [],
      requests: [
        { type: 'append', key, value: Buffer.from('y') },
        ...Array.from({ length: 40 }, (_, i) => setOf(`${A}new${i}`, VALUE)),
      ],
    });
    const [appended] = ('replies' in reply && reply.replies) || [];
    sim.expect('I80 a: the old value stays', appended?.type === 'append' && appended.valueBytes, VALUE.length + 1);
  }),
};
