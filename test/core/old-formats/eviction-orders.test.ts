import { expect, test } from 'vitest';
import { formatRulesOf } from '../../../src/core/store/formats.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { applyHistory, HISTORY_LIMIT_BYTES as maxBytes, newReplica } from '../store/reclaim/mixed-history.js';

/** The hashes are those that release 0.7.0 computes. */
test.each([
  ['lru', 0, '6b0d56fdaa797c17df13a149'],
  ['lru', 1, '4c32b4b5dceb4d7edf13a149'],
  ['lru', 6, 'db5818a8a704d9f5df13a149'],
  ['ttl', 6, 'a76e2d0d40dcfb02df13a149'],
  ['volatile-lru', 6, 'dfdd1c8f6b645c8edf13a149'],
] as const)('a log of %s at format level %i replays to the same state as ever', (policy, level, hash) => {
  const store = newReplica();
  const keepsLarge = policy === 'lru' && level > 0;
  store.setMemoryRules({ maxBytes, policy, ...(keepsLarge && { keepsLarge }), ...formatRulesOf(level) });
  applyHistory([store], 1);
  expect(store.segmentStore.evictor.evicted).toBeGreaterThan(200);
  expect(store.stateHash()).toBe(hash);
});

function restoredFrom(store: SegmentKvStore): SegmentKvStore {
  const [copy, snapshot] = [newReplica(), store.snapshot()];
  const restore = copy.startRestore();
  for (const piece of snapshot.pieces()) restore.write(piece);
  restore.finish();
  snapshot.release();
  return copy;
}

test('I100 d: replicas decide alike through the upgrade and changes of policy, whenever they were restored', () => {
  const leader = newReplica();
  const replicas = [leader];
  const phases: readonly MemoryRules[] = [
    { maxBytes, policy: 'lru', keepsLarge: true, ...formatRulesOf(6) },
    { maxBytes, policy: 'lru', keepsLarge: true, ...formatRulesOf(7) },
    { maxBytes, policy: 'lru', keepsLarge: true, evictsCollections: true, ...formatRulesOf(7) },
    { maxBytes, policy: 'volatile-lru', ...formatRulesOf(7) },
  ];
  for (const [seed, rules] of phases.entries()) {
    let steps = 0;
    replicas[1] = restoredFrom(leader);
    for (const store of replicas) store.setMemoryRules(rules);
    applyHistory(replicas, seed, () => {
      const marks = leader.takeReadMarks();
      for (const store of replicas) store.applyReadMarks(marks);
      if (++steps % 500 !== 0) return;
      expect(replicas[1]?.stateHash()).toBe(leader.stateHash());
      replicas[1] = restoredFrom(leader);
    });
    expect(replicas[1].memoryRules).toEqual(rules);
  }
});
