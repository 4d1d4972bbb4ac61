import { beforeEach, expect, test } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { type Culprit, triggersIn } from '../../../../src/core/cluster/containment/strikes.js';
import {
  planStoreReport,
  type StoreReport,
  suspectStoresIn,
  voidWritesIn,
} from '../../../../src/core/cluster/containment/void-writes.js';
import { member } from '../some-members.js';

/** The fourth member is a learner. */
const MEMBERS = [1, 2, 3, 4].map((raftId) => member(raftId));

let entries: Map<string, string>;
beforeEach(() => {
  entries = new Map();
});

function failure(index: number, culprit: Culprit = [fromLatin1('bad')]): StoreReport {
  const write = { id: `${index}.0.0`, index, part: 0, culprit };
  return { index, atMs: 1, error: 'Error: a bug', write, commitIndex: index + 5 };
}

/** Returns the number of entries that change. */
function report(raftId: number, content: StoreReport | undefined): number {
  const changes = planStoreReport(entries, { ...member(raftId), voters: [1, 2, 3], members: MEMBERS }, content);
  for (const [name, value] of changes) {
    if (value === '') entries.delete(name);
    else entries.set(name, value);
  }
  return changes.length;
}

const strikes = (): readonly unknown[] => triggersIn(entries, 1).map(({ subject, count }) => [subject, count]);

test('the report that completes a majority makes the write void, and quarantines its key', () => {
  report(1, failure(7));
  expect([voidWritesIn(entries), strikes()]).toEqual([[], []]);
  report(2, failure(7));
  expect(voidWritesIn(entries)).toMatchObject([{ number: 1, index: 7, keys: ['bad'], throughIndex: 12 }]);
  expect(strikes()).toEqual([['bad', 2]]);
  expect([report(2, failure(7)), report(3, failure(7))]).toEqual([0, 1]);
});

test('learners, withdrawn reports and those of other writes do not count', () => {
  report(1, failure(7));
  report(1, undefined);
  report(2, failure(8));
  report(4, failure(7));
  report(3, failure(7));
  expect(voidWritesIn(entries)).toEqual([]);
  expect(suspectStoresIn(entries, MEMBERS.slice(0, 3)).map(({ raftId }) => raftId)).toEqual([2, 3]);
});

test('all writes are quarantined only by a second verdict', () => {
  for (const raftId of [1, 2]) report(raftId, failure(7, 'writes'));
  expect(strikes()).toEqual([['writes all', 1]]);
});

test('only the latest verdicts are listed, and a late report does not repeat an older one', () => {
  for (let index = 1; index <= LIMITS.maxVoidWrites + 1; index++)
    for (const raftId of [1, 2]) report(raftId, failure(index));
  for (const raftId of [1, 2]) report(raftId, failure(1));
  const numbers = voidWritesIn(entries).map(({ number }) => number);
  expect([numbers[0], numbers.at(-1)]).toEqual([2, LIMITS.maxVoidWrites + 1]);
});
