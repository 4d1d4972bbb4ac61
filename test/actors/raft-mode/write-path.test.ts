import { beforeEach, describe, expect, test } from 'vitest';
import { PIECE_SIZES } from '../../../src/actors/data/piece-sizes.js';
import { RequestErrors } from '../../../src/actors/raft-mode/request-errors.js';
import { type PendingWrite, WritePath } from '../../../src/actors/raft-mode/write-path.js';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { decodeWriteBatch } from '../../../src/core/store/log/write-batch.js';
import type { KvReply, WriteReply } from '../../../src/protocol/replies.js';
import type { WriteRequest } from '../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { headerAt } from '../../support/batch-header.js';
import { pendingRequest } from '../../support/callers.js';
import { newestStore } from '../../support/newest-formats.js';
import { localContainment } from '../../support/containment.js';

/** A write whose outcome the test reads. */
interface Tracked {
  readonly write: PendingWrite;
  outcome: KvReply | DcacheError | undefined;
}

function track(valueBytes = 1): Tracked {
  const request: WriteRequest = { type: 'append', key: Uint8Array.of(1), value: new Uint8Array(valueBytes) };
  const write = pendingRequest(request, (outcome) => (tracked.outcome = outcome));
  const tracked: Tracked = { write, outcome: undefined };
  return tracked;
}

const reply = (valueBytes: number): WriteReply => ({ type: 'append', valueBytes, version: valueBytes });

let path: WritePath;
beforeEach(() => {
  path = new WritePath(new RequestErrors(localContainment()), () => true);
});

/** Submits writes, and returns their single proposal. */
function propose(...tracked: Tracked[]): number {
  for (const { write } of tracked) path.add(write);
  const [proposal, ...others] = path.takeProposals(() => headerAt(1_000));
  expect(others).toEqual([]);
  return proposal?.ticket ?? 0;
}

test("the writes of one iteration become one entry with the leader's time", () => {
  const [a, b] = [track(), track()];
  path.add(a.write);
  path.add(b.write);
  const [proposal] = path.takeProposals(() => headerAt(1_000));
  expect(decodeWriteBatch(proposal?.data ?? new Uint8Array())).toEqual({
    ...headerAt(1_000),
    writes: [a.write.request, b.write.request],
  });
  expect(path.takeProposals(() => headerAt(1_000))).toEqual([]);
});

test('many writes are split into several entries, and a large one into pieces', () => {
  const third = Math.floor(LIMITS.maxAppendBytes / 3);
  const sizes = [third, third, third, 2 * LIMITS.maxAppendBytes, 1];
  for (const size of sizes) path.add(track(size).write);
  const batches = path.takeProposals(() => headerAt(0)).map(({ data }) => decodeWriteBatch(data).writes.length);
  expect(batches).toEqual([2, 2, ...Array<number>((2 * LIMITS.maxAppendBytes) / LIMITS.valuePieceBytes).fill(1)]);
});

test.each([
  ['goes first if all share an entry', 10, [[1, 10, 10, 10]]],
  [
    'is in no earlier entry than those before it',
    400_000,
    [
      [400_000, 400_000],
      [400_000, 1],
    ],
  ],
])("a script's write %s", (_, size, expected) => {
  for (let i = 0; i < 3; i++) path.add(track(size).write);
  path.addFirstInEntry(track(1).write);
  const entries = path.takeProposals(() => headerAt(0)).map(({ data }) => decodeWriteBatch(data).writes);
  expect(entries.map((writes) => writes.map((write) => write.type === 'append' && write.value.length))).toEqual(
    expected,
  );
});

test('each write gets its own reply from the entry applied at its proposed index', () => {
  const [a, b] = [track(), track()];
  path.onProposed(propose(a, b), 7, 2);
  path.onApplied(6, 2, [reply(9)]);
  expect(a.outcome).toBeUndefined();
  path.onApplied(7, 2, [reply(1), reply(2)]);
  expect([a.outcome, b.outcome]).toEqual([reply(1), reply(2)]);
});

test('a write whose entry was replaced in another term is definitely not applied', () => {
  const a = track();
  path.onProposed(propose(a), 7, 2);
  path.onApplied(7, 3, [reply(1)]);
  expect(a.outcome).toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
});

test('an entry of a lost leadership may still be committed by another leader', () => {
  const [older, newer] = [track(), track()];
  path.onProposed(propose(older), 7, 2);
  path.onProposed(propose(newer), 7, 4);
  path.onApplied(7, 2, [reply(1)]);
  expect(older.outcome).toEqual(reply(1));
  expect(newer.outcome).toMatchObject({ code: 'NO_LEADER' });
});

test('a write that was rejected when it was decided fails with that code', () => {
  const a = track();
  path.onProposed(propose(a), 7, 2);
  path.onApplied(7, 2, [{ type: 'rejected', code: 'VALUE_TOO_LARGE', message: 'too large' }]);
  expect(a.outcome).toMatchObject({ code: 'VALUE_TOO_LARGE', message: 'too large' });
});

test('a refused proposal returns its writes for a retry', () => {
  const a = track();
  const ticket = propose(a);
  expect(a.write.mayHaveApplied).toBe(true);
  expect(path.onNotProposed(ticket, 'no-leader')).toEqual([a.write]);
  expect(a.write.mayHaveApplied).toBe(false);
  expect(a.outcome).toBeUndefined();
});

test('a proposal above the uncommitted limit fails its writes as overloaded', () => {
  const a = track();
  expect(path.onNotProposed(propose(a), 'uncommitted-limit')).toEqual([]);
  expect(a.outcome).toMatchObject({ code: 'OVERLOADED', outcome: 'not-done' });
});

test('a write that was abandoned within its iteration is not proposed', () => {
  const a = track();
  path.add(a.write);
  a.write.done(reply(1));
  expect(path.takeProposals(() => headerAt(0))).toEqual([]);
});

test('writes that a snapshot covers have an unknown outcome, and later ones continue', () => {
  const [within, beyond] = [track(), track()];
  path.onProposed(propose(within), 7, 2);
  path.onProposed(propose(beyond), 9, 2);
  path.onRestored(8);
  expect(within.outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
  path.onApplied(9, 2, [reply(1)]);
  expect(beyond.outcome).toEqual(reply(1));
});

test('a proposal that only advances the time waits for nothing', () => {
  const { ticket, data } = path.proposeMaintenance(headerAt(5_000));
  expect(decodeWriteBatch(data)).toEqual({ ...headerAt(5_000), writes: [] });
  path.onProposed(ticket, 3, 1);
  path.onApplied(3, 1, []);
  expect(path.onNotProposed(ticket, 'no-leader')).toEqual([]);
});

describe('a large value', () => {
  const LARGE = 11;
  let large: Tracked;
  let nextIndex: number;

  beforeEach(() => {
    path = new WritePath(new RequestErrors(localContainment()), () => true, {
      ...PIECE_SIZES,
      largeValueBytes: 10,
      pieceBytes: 4,
      maxInFlightBytes: 8,
    });
    large = track(LARGE);
    path.add(large.write);
    nextIndex = 1;
  });

  const taken = (): { readonly ticket: number; readonly text: string }[] =>
    path
      .takeProposals(() => headerAt(0))
      .map(({ ticket, data }) => {
        const texts = decodeWriteBatch(data).writes.map((write) => {
          if (write.type === 'piece') return `piece ${write.upload} ${write.at}..${write.at + write.bytes.length}`;
          return 'upload' in write ? `${write.type} ${write.upload}` : write.type;
        });
        return { ticket, text: texts.join(', ') };
      });

  /** Applies each write at its proposed index, successfully. */
  const applyAll = (proposals: readonly { readonly ticket: number }[]): void => {
    for (const { ticket } of proposals) {
      const index = nextIndex++;
      path.onProposed(ticket, index, 2);
      path.onApplied(index, 2, [undefined]);
    }
  };
  const texts = (proposals: readonly { readonly text: string }[]): string[] => proposals.map(({ text }) => text);

  test('is proposed up to the in-flight limit, and finished when all its pieces are applied', () => {
    const first = taken();
    expect(texts(first)).toEqual(['piece 1 0..4', 'piece 1 4..8']);
    expect(taken()).toEqual([]);
    applyAll(first);
    const last = taken();
    expect(texts(last)).toEqual(['piece 1 8..11']);
    expect(large.write.mayHaveApplied).toBe(false);
    applyAll(last);
    const [finish, ...others] = taken();
    expect([finish?.text, others]).toEqual(['finish 1', []]);
    expect(large.write.mayHaveApplied).toBe(true);
    path.onProposed(finish?.ticket ?? 0, 9, 2);
    path.onApplied(9, 2, [reply(LARGE)]);
    expect(large.outcome).toEqual(reply(LARGE));
    expect(path.hasUploads).toBe(false);
  });

  test('does not hold up small writes, and lets the next large one follow', () => {
    const small = track(1);
    const next = track(LARGE);
    path.add(small.write);
    path.add(next.write);
    expect(texts(taken())).toEqual(['append', 'piece 1 0..4', 'piece 1 4..8']);
  });

  test('continues from the piece that the log refused, while others wait to be replicated', () => {
    const [first, second] = taken();
    path.onProposed(first?.ticket ?? 0, nextIndex, 2);
    path.onNotProposed(second?.ticket ?? 0, 'uncommitted-limit');
    path.onApplied(nextIndex++, 2, [undefined]);
    expect(texts(taken())).toEqual(['piece 1 4..8', 'piece 1 8..11']);
    expect(large.outcome).toBeUndefined();
  });

  test('is finalized again if the log rejected its final entry', () => {
    applyAll(taken());
    applyAll(taken());
    const [finish] = taken();
    expect(path.onNotProposed(finish?.ticket ?? 0, 'uncommitted-limit')).toEqual([]);
    expect(large.write.mayHaveApplied).toBe(false);
    expect(texts(taken())).toEqual(['finish 1']);
  });

  test('is rerouted and dropped locally when this node transfers leadership', () => {
    const [first] = taken();
    expect(path.onNotProposed(first?.ticket ?? 0, 'transfer-in-progress')).toEqual([large.write]);
    expect(texts(taken())).toEqual(['drop 1']);
    path.add(large.write);
    expect(texts(taken())).toEqual(['piece 2 0..4', 'piece 2 4..8']);
    expect(path.takeQueue()).toEqual([large.write]);
    expect(path.hasUploads).toBe(false);
  });

  test('is definitely not applied, and dropped, if a piece was overwritten or refused, or it timed out', () => {
    const [first] = taken();
    path.onProposed(first?.ticket ?? 0, 5, 2);
    path.onApplied(5, 3, []);
    expect(large.outcome).toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
    expect(texts(taken())).toEqual(['drop 1']);

    const refused = track(LARGE);
    path.add(refused.write);
    const [piece] = taken();
    path.onProposed(piece?.ticket ?? 0, 6, 3);
    path.onApplied(6, 3, [{ type: 'rejected', code: 'STORE_FULL', message: 'no room' }]);
    expect(refused.outcome).toMatchObject({ code: 'STORE_FULL', outcome: 'not-done' });
    expect(texts(taken())).toEqual(['drop 2']);

    const late = track(LARGE);
    path.add(late.write);
    taken();
    late.write.failed(new DcacheError('NO_LEADER', 'no answer in time'));
    const [drop] = taken();
    expect(drop?.text).toBe('drop 3');
    path.onNotProposed(drop?.ticket ?? 0, 'uncommitted-limit');
    expect(texts(taken())).toEqual(['drop 3']);
  });
});

test.each([
  ['add', ['append', 'piece', 'piece', 'piece', 'execute']],
  ['addFirst', ['piece', 'piece', 'piece', 'execute', 'append']],
] as const)('after %s, a large element is logged as %j, across snapshots', (method, expected) => {
  const [key, value] = [Uint8Array.of(2), Buffer.alloc(1_100_000, 'abcdefg')];
  const request: WriteRequest = { type: 'change-hash', key, change: { type: 'set', fields: [{ name: key, value }] } };
  let outcome: unknown;
  path[method](pendingRequest(request, (result) => (outcome = result)));
  path.add(track().write);
  let store = newestStore();
  const logged: string[] = [];
  for (let round = 0; round < 3; round++) {
    for (const { ticket, data } of path.takeProposals(() => headerAt(1_000))) {
      const { writes } = decodeWriteBatch(data);
      const index = logged.push(writes.map(({ type }) => type).join());
      path.onProposed(ticket, index, 1);
      path.onApplied(
        index,
        1,
        writes.map((write) => store.apply(write)),
      );
      const pieces = store.snapshot().pieces();
      store = new SegmentKvStore();
      const restore = store.startRestore();
      for (const piece of pieces) restore.write(piece);
      restore.finish();
    }
  }
  expect([logged, outcome]).toMatchObject([expected, { count: 1 }]);
  const stored = store.read({ type: 'get', key, hash: { type: 'all' } }, 0);
  expect(stored.type === 'get' && stored.value !== null && value.equals(stored.value.subarray(-value.length))).toBe(
    true,
  );
});
