/** Tests partial updates of a large value, which are written in pieces as a set of the whole value. */
import { beforeEach, expect, test } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { longestPatchedKey } from '../../../../src/core/store/segments/patches.js';
import type { KeyRequest, KvRequest } from '../../../../src/protocol/requests.js';
import { bytes, ServedPartition, set, type Tracked } from './served-partition.js';

/** The value of a shorter key would be patched. */
const key = bytes('k'.repeat(longestPatchedKey(STANDARD_LAYOUT) + 1));
const LARGE = 'v'.repeat(3 * LIMITS.valuePieceBytes);
const APPEND: KvRequest = { type: 'append', key, value: bytes('end') };
const OVERWRITE: KeyRequest = { type: 'overwrite', key, offset: 5, value: bytes('new') };

let served: ServedPartition;

beforeEach(async () => {
  served = new ServedPartition();
  await written(served.execute(set(LARGE, { key })));
});

async function written(write: Tracked): Promise<void> {
  await served.scheduler.settle();
  served.commit();
  expect(write.outcome).toBeDefined();
}

function value(of = key): string {
  const { outcome } = served.execute({ type: 'get', key: of });
  if (outcome === undefined || !('type' in outcome) || outcome.type !== 'get') throw new Error('no value');
  return Buffer.from(outcome.value ?? []).toString();
}

test('they take several entries, and are answered as in one', async () => {
  const before = served.primary.lastIndex;
  const append = served.execute(APPEND);
  await written(append);
  expect(served.primary.lastIndex - before).toBeGreaterThan(2);
  expect(append.outcome).toMatchObject({ type: 'append', valueBytes: LARGE.length + 3 });
  const overwrite = served.execute(OVERWRITE);
  await written(overwrite);
  expect(overwrite.outcome).toMatchObject({ type: 'overwrite', valueBytes: LARGE.length + 3 });
  expect(value() === `vvvvvnew${LARGE.slice(8)}end`).toBe(true);
});

test('concurrent writes to the key are kept', async () => {
  const append = served.execute(APPEND);
  served.execute(set('small', { key }));
  await written(append);
  expect(append.outcome).toMatchObject({ type: 'append', valueBytes: 8 });
  expect(value()).toBe('smallend');
});

test('an append does not starve beside a client that changes the value in every event-loop iteration', async () => {
  // Only the value of a short key can be patched in a transaction. An append of this length is no patch.
  const [short, end] = [bytes('k'), 'e'.repeat(LIMITS.largeValueBytes + 1)];
  await written(served.execute(set(LARGE)));
  const append = served.execute({ type: 'append', key: short, value: bytes(end) });
  const patches: Tracked[] = [];
  const patch = (): void => {
    served.commit();
    if (append.outcome !== undefined || patches.length === 30) return;
    patches.push(
      served.execute({ type: 'transaction', key: short, unchanged: [], requests: [{ ...OVERWRITE, key: short }] }),
    );
    served.scheduler.nextIteration(patch);
  };
  patch();
  await written(append);
  expect(patches.length).toBeLessThan(30);
  for (const { outcome } of patches) expect(outcome).toMatchObject({ replies: [{ type: 'overwrite' }] });
  expect(value(short) === `vvvvvnew${LARGE.slice(8)}${end}`).toBe(true);
});

test('the range is written at its offset, across piece boundaries and the end of the value', async () => {
  const { valuePieceBytes: piece } = LIMITS;
  const changes = [
    { offset: piece - 10, length: 20 },
    { offset: 10, length: 2 * piece },
    { offset: 3 * piece - 1, length: piece + 2 },
    { offset: 5 * piece, length: 3 },
  ];
  let expected = Buffer.from(LARGE);
  for (const [i, { offset, length }] of changes.entries()) {
    const part = Buffer.alloc(length, 97 + i);
    await written(served.execute({ type: 'overwrite', key, offset, value: part }));
    expected = Buffer.concat([expected, Buffer.alloc(Math.max(0, offset + length - expected.length))]);
    part.copy(expected, offset);
    expect(value() === expected.toString()).toBe(true);
  }
});
