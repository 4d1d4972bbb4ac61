/**
 * An old Raft log is replayed by the rules that it was written under, and another decision about memory would change
 * which of its writes took effect. These tests replay one history in a full store at every format level and under every
 * policy. The hashes in state-hashes.json are those that release 0.11.0 computes, and must never change.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { FORMAT_RULES, type FormatRules } from '../../../src/core/store/formats.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { ALWAYS, type KeyRequest, NO_EXPIRY, type WriteRequest } from '../../../src/protocol/requests.js';
import { newReplica } from './reclaim/mixed-history.js';
import { bytes } from './store-fixture.js';

/** A log stores a level, which stands for that many of these rules. */
const RULES = [
  'supportsCollections',
  'hasSmallRecords',
  'hasLargeElements',
  'patchesAppends',
  'protectsKeys',
  'addsToHex',
  'followsUse',
  'samplesKeys',
  'comparesStored',
  'summarizesHeads',
  'appendsTails',
] as const satisfies readonly (keyof FormatRules)[];

const POLICIES: Readonly<Record<string, Omit<MemoryRules, 'maxBytes'>>> = {
  noeviction: { policy: 'noeviction' },
  lru: { policy: 'lru' },
  'lru that keeps large values': { policy: 'lru', keepsLarge: true },
  'lru that evicts collections': { policy: 'lru', keepsLarge: true, evictsCollections: true },
  ttl: { policy: 'ttl' },
  'volatile-lru': { policy: 'volatile-lru' },
};

const HASHES = JSON.parse(readFileSync(new URL('state-hashes.json', import.meta.url), 'utf8')) as Record<
  string,
  string[]
>;

function nextWrite(prng: Prng, step: number): WriteRequest {
  const id = prng.below(1 + prng.below(1_500));
  const isLarge = id % 50 === 1;
  const key = bytes(`key ${id}`);
  const value = new Uint8Array(isLarge ? 9_000 + prng.below(11_000) : prng.below(450)).fill(step);
  const lifetime = id % 5 === 0 ? NO_EXPIRY : ({ type: 'ttl', ttlMs: id % 9 === 0 ? 300 : 1e6 + id } as const);
  const set = { type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false } as const;
  const kind = prng.below(20);
  if (kind === 0) return { type: 'delete', key, condition: ALWAYS };
  if (kind === 1) return { type: 'expire', key, lifetime: { type: 'ttl', ttlMs: 1e6 - step } };
  if (kind === 2) return { type: 'append', key: bytes(`key ${1 + 50 * (id % 4)}`), value: value.subarray(0, 300) };
  if (kind === 3) return { type: 'overwrite', key, offset: prng.below(500), value: value.subarray(0, 40) };
  if (kind === 4) {
    const requests: KeyRequest[] = [
      { ...set, value: bytes('0x10') },
      { type: 'add', key, delta: '1.5' },
    ];
    return { type: 'transaction', key, unchanged: [], requests };
  }
  if (kind === 5) return { type: 'transaction', key, unchanged: [], requests: [set] };
  if (kind < 9) {
    const field = {
      name: bytes(`${step % 300}`),
      value: step % 40 === 0 ? new Uint8Array(9_000) : value.subarray(0, 450),
    };
    return {
      type: 'change-hash',
      key: bytes(`hash ${id % 30 < 20 ? 0 : id}`),
      change: { type: 'set', fields: [field] },
    };
  }
  return set;
}

/** Returns a hash of the outcome of every write, and of the states on the way. */
function replay(rules: Omit<MemoryRules, 'maxBytes'>): string {
  const store = newReplica();
  store.setMemoryRules({ maxBytes: 300_000, ...rules });
  const prng = new Prng(1);
  const hash = createHash('sha256');
  let refusals = 0;
  for (let step = 1; step <= 2_000; step++) {
    store.advanceTime(step);
    store.applyReadMarks([store.segmentStore.partition.keyTag(bytes(`key ${prng.below(200)}`))]);
    const reply = store.apply(nextWrite(prng, step));
    const outcome = reply.type === 'rejected' ? reply.code : reply.type;
    if (outcome === 'STORE_FULL') refusals++;
    hash.update(outcome);
    if (step % 500 === 0) hash.update(store.stateHash());
  }
  expect(refusals + store.segmentStore.evictor.evicted).toBeGreaterThan(50);
  return hash.digest('hex').slice(0, 16);
}

test('the rules keep their order', () => {
  expect(FORMAT_RULES.slice(0, RULES.length)).toEqual(RULES);
});

describe.each(Object.entries(POLICIES))('a log of %s', (name, policy) => {
  const levels = ['no rule', ...RULES].map((last, level) => ({ last, level }));
  const first = policy.evictsCollections === true ? RULES.indexOf('followsUse') + 1 : 0;
  test.each(levels.slice(first))('replays to the same state at format level $level, up to $last', ({ level }) => {
    const rules: FormatRules = Object.fromEntries(RULES.slice(0, level).map((rule) => [rule, true]));
    expect(replay({ ...policy, ...rules })).toBe(HASHES[name]?.[level - first]);
  });
});
