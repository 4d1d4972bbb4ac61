import { beforeEach, expect, test } from 'vitest';
import { ReadPath, type PendingRead } from '../../../src/actors/raft-mode/read-path.js';
import { pendingRequest } from '../../support/callers.js';

const someRead = (): PendingRead => pendingRequest({ type: 'count' });

let path: ReadPath;
let answered: PendingRead[];
beforeEach(() => {
  answered = [];
  path = new ReadPath((read) => answered.push(read));
});

/** Submits `reads` together, and returns the ticket of their read-index request. */
function ask(nowMs: number, ...reads: PendingRead[]): number {
  for (const read of reads) path.add(read);
  return path.takeBatch(nowMs) ?? 0;
}

test('all reads of an iteration share one read index request', () => {
  const reads = [someRead(), someRead()];
  const ticket = ask(0, ...reads);
  expect(path.takeBatch(0)).toBeUndefined();
  path.onReady(ticket, 5, 5);
  expect(answered).toEqual(reads);
});

test('reads wait until this node has applied as far as the leader had committed', () => {
  const read = someRead();
  path.onReady(ask(0, read), 5, 3);
  path.onApplied(4);
  expect(answered).toEqual([]);
  path.onApplied(5);
  expect(answered).toEqual([read]);
});

test('a reply also confirms the reads of earlier requests, but none of a later one', () => {
  const [first, second, third] = [someRead(), someRead(), someRead()];
  const tickets = [first, second, third].map((read) => ask(0, read));
  path.onReady(tickets[1] ?? 0, 7, 0);
  path.onReady(tickets[2] ?? 0, 9, 0);
  path.onApplied(7);
  expect(answered).toEqual([first, second]);
  path.onApplied(9);
  expect(answered).toEqual([first, second, third]);
});

test('a duplicate or unrequested reply has no effect', () => {
  const ticket = ask(0, someRead());
  path.onReady(ticket, 5, 5);
  path.onReady(ticket, 5, 5);
  path.onReady(999, 5, 5);
  expect(answered).toHaveLength(1);
});

test('a refused request returns its reads', () => {
  const read = someRead();
  expect(path.takeUnanswered(ask(0, read))).toEqual([read]);
  expect(path.takeUnanswered(999)).toEqual([]);
});

test.each(['first', 'repeated'])('an unanswered request is repeated, and the reply to the %s one counts', (which) => {
  const read = someRead();
  const first = ask(100, read);
  expect(path.takeBatch(300)).toBeUndefined();
  const repeated = ask(500);
  expect(repeated).toBeGreaterThan(first);
  path.onReady(which === 'first' ? first : repeated, 5, 5);
  expect(answered).toEqual([read]);
});

test('an abandoned read is neither requested nor repeated', () => {
  const [early, late] = [someRead(), someRead()];
  path.add(early);
  early.done({ type: 'count', keys: 0 });
  expect(path.takeBatch(0)).toBeUndefined();
  ask(0, late);
  late.done({ type: 'count', keys: 0 });
  expect(path.takeBatch(1_000)).toBeUndefined();
});
