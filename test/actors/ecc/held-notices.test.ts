import { beforeEach, expect, test } from 'vitest';
import { HeldNotices } from '../../../src/actors/ecc/held-notices.js';
import type { NodeId } from '../../../src/base/ids.js';
import type { Append, CommitNotice, DataMessage } from '../../../src/core/replication/messages.js';

const [N2, N3] = ['n2', 'n3'] as [NodeId, NodeId];

function notice(group: number, commitIndex: number): CommitNotice {
  return { type: 'commit-notice', group, position: 0, epoch: 1, commitIndex, durableIndex: 0 };
}

function append(group: number): Append {
  const log = { prevIndex: 9, prevEpoch: 1, commitIndex: 9, entries: [] };
  return { type: 'append', group, position: 0, epoch: 1, joinIndex: 0, askedBytes: 0, ...log };
}

let nowMs: number;
let sent: (readonly [NodeId, DataMessage])[];
let notices: HeldNotices;

beforeEach(() => {
  nowMs = 0;
  sent = [];
  notices = new HeldNotices({ send: (to, message) => sent.push([to, message]) }, { nowMs: () => nowMs });
});

test("sends a peer's newest notices with its next message, unless that is an Append of their partition", () => {
  for (const each of [notice(0, 1), notice(0, 2), notice(1, 5)]) notices.send(N2, each);
  notices.send(N3, notice(0, 2));
  notices.send(N2, append(1));
  notices.send(N2, append(2));
  expect(sent).toEqual([notice(0, 2), append(1), append(2)].map((message) => [N2, message]));
});

test('does not let a newer notice postpone an overdue one', () => {
  notices.send(N2, notice(0, 1));
  nowMs = 249;
  notices.send(N2, notice(1, 1));
  notices.sendOverdue();
  expect(sent).toEqual([]);
  nowMs = 250;
  notices.sendOverdue();
  notices.sendOverdue();
  expect(sent).toEqual([notice(0, 1), notice(1, 1)].map((message) => [N2, message]));
});
