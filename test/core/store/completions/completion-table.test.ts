import { expect, test } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { Prng } from '../../../../src/base/prng.js';
import { CompletionTable, sweepCompletions } from '../../../../src/core/store/completions/completion-table.js';
import { decodeResolution, encodeReply, encodeResolution } from '../../../../src/protocol/completions.js';
import { WriteAttempt, type WriteId, WriteIds } from '../../../../src/protocol/write-ids.js';

const MIB = 1024 * 1024;
const DAY_MS = 24 * 3_600_000;
const REPLY = fromLatin1('reply');
const idOf = (stream: number, sequence = 0): WriteId => ({ stream, sequence, acknowledged: 0, action: 'execute' });

function copyOf(table: CompletionTable): CompletionTable {
  const copy = new CompletionTable();
  for (const chunk of table.encode()) copy.apply(chunk);
  return copy;
}

test.each([1, 50, 2_000])(
  '%i writes in flight keep their records and few others, beside one that never ends',
  (depth) => {
    const [ids, table, prng] = [new WriteIds(1), new CompletionTable(), new Prng(depth)];
    const send = (): WriteAttempt => {
      const attempt = ids.issue(0, 0, 0);
      table.record(attempt.id, REPLY);
      return attempt;
    };
    const stuck = send();
    const open = Array.from({ length: depth }, send);
    for (let i = 0; i < 50_000; i++) {
      open.splice(prng.below(Math.min(depth, 20)), 1)[0]?.finish();
      open.push(send());
    }
    expect([stuck, ...open].filter(({ id }) => table.find(id) === undefined)).toEqual([]);
    expect(table.bytes).toBeLessThan(100 * (depth + 1_000));
  },
);

test('a write whose record has expired is not covered, also by a copy, while a recent one is', () => {
  const table = new CompletionTable();
  const old = new WriteAttempt(idOf(1), 0, 0);
  table.record(old.id, REPLY);
  let nowMs = 0;
  for (; table.bytes > 0; nowMs += 50) table.sweep(nowMs);
  expect(nowMs).toBeGreaterThan(LIMITS.completionLifetimeMs);
  const recent = new WriteAttempt(idOf(2), nowMs - LIMITS.maxInDoubtMs, nowMs - LIMITS.maxInDoubtMs);
  for (const { completeForMs } of [table, copyOf(table)]) {
    expect(recent.isCoveredBy(completeForMs, nowMs, nowMs)).toBe(true);
    expect(old.isCoveredBy(completeForMs, nowMs, 0)).toBe(false);
    expect(old.isCoveredBy(completeForMs, 0, nowMs)).toBe(false);
  }
});

test('too many large replies leave records that forbid a retry', () => {
  const table = new CompletionTable();
  for (let i = 0; i < 100; i++) table.record(idOf(1, i), new Uint8Array(MIB));
  expect(table.bytes).toBeLessThanOrEqual(LIMITS.maxCompletionBytes);
  const copy = copyOf(table);
  expect(copy.find(idOf(1, 99))).toHaveLength(MIB);
  expect(copy.completeForMs).toBe(Infinity);
  expect(decodeResolution(encodeResolution(copy.find(idOf(1)), Infinity))).toEqual({
    type: 'unrecorded',
    completeForMs: 0,
  });
});

test('too many issuers make the table incomplete instead of larger', () => {
  const table = new CompletionTable();
  for (let stream = 0; stream < 200_000; stream++) table.record(idOf(stream), REPLY);
  expect(table.bytes).toBeLessThanOrEqual(LIMITS.maxCompletionBytes);
  expect([table.find(idOf(0)), table.completeForMs]).toEqual([undefined, 0]);
});

test.each([
  [LIMITS.maxRecordedReplyBytes, 'applied'],
  [LIMITS.maxRecordedReplyBytes + 1, 'unrecorded'],
])('a reply of %i bytes resolves as %s, and a release frees it', (bytes, type) => {
  const table = new CompletionTable();
  table.record(idOf(1), encodeReply({ type: 'delete', deleted: true, old: new Uint8Array(bytes) }));
  expect(decodeResolution(encodeResolution(table.find(idOf(1)), Infinity)).type).toBe(type);
  table.release(idOf(1));
  expect(table.bytes).toBeLessThan(1_000);
});

test('a table with too many fences refuses further ones until they are a day old', () => {
  const table = new CompletionTable();
  let count = 0;
  while (table.tryFence(idOf(count, 5), 0)) count++;
  expect([4, 5, 6].map((sequence) => copyOf(table).isFenced(idOf(0, sequence)))).toEqual([true, true, false]);
  expect(table.tryFence(idOf(count), DAY_MS - 1)).toBe(false);
  expect(table.tryFence(idOf(count), DAY_MS)).toBe(true);
  expect(table.isFenced(idOf(count - 1))).toBe(true);
});

test('only a release that acknowledges all records frees the stream, and it keeps the fence and the horizon', () => {
  const table = new CompletionTable();
  for (const sequence of [0, 1]) table.record(idOf(1, sequence), REPLY);
  table.tryFence(idOf(1), 0);
  table.release({ ...idOf(1, 5), acknowledged: 5 });
  table.release({ ...idOf(1, 0), acknowledged: 1 });
  expect(table.find(idOf(1, 1))).toEqual(REPLY);
  table.release({ ...idOf(1, 1), acknowledged: 2 });
  expect([table.bytes, table.completeForMs, table.isFenced(idOf(1))]).toEqual([0, Infinity, true]);
});

test('a node above its limit takes replies from its largest tables, whose records still forbid a retry', () => {
  const tables = [30, 2, 30, 30].map((count) => {
    const table = new CompletionTable();
    for (let i = 0; i < count; i++) table.record(idOf(1, i), new Uint8Array(MIB));
    return table;
  });
  sweepCompletions(tables, 0);
  expect(tables.reduce((sum, { bytes }) => sum + bytes, 0)).toBeLessThanOrEqual(LIMITS.maxNodeCompletionBytes);
  expect(tables.map((table) => table.find(idOf(1))?.length)).toEqual([0, MIB, 0, 0]);
});
