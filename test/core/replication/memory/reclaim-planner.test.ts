import { expect, test } from 'vitest';
import {
  NodeHistory,
  PartitionHistory,
  planReclaim,
  planUpkeep,
  runPlan,
} from '../../../../src/core/replication/memory/reclaim-planner.js';
import { toleratedDeadShare } from '../../../../src/core/store/reclaim/reclaim.js';

const MIB = 1024 ** 2;

function partitionOf({
  coldestAt = 0,
  deadMib = 0,
  releasingBytes = 0,
  isMemberFull = false,
  keptDeadShare = 1 / 8,
} = {}) {
  const table = { writtenBytes: 100 * MIB, liveBytes: (100 - deadMib) * MIB, opened: 0 };
  const store = {
    coldestAt,
    limiter: { isAmple: true },
    cleaner: { isOverdue: false },
    reclaim: { keptDeadShare },
    partition: { table },
  };
  const memory = {
    addressSpace: { isShort: false },
    isReleasing: releasingBytes > 0,
    releasingBytes,
    keepsBacklog: false,
    isMemberShort: isMemberFull,
    isReclaimRequested: isMemberFull,
    mayGetReclaimRequest: isMemberFull,
    areNeedsKnownSince: () => true,
  };
  return { history: new PartitionHistory(), mayChange: true, primary: { serving: true, lastIndex: 0, store, memory } };
}

class ShortNode {
  readonly unitBytes = MIB / 4;
  isShort = true;
  missingBytes = MIB;
  deferredBytes = 0;
  parityBytes = 20 * MIB;
  cleanableParityBytes = 0;
  private readonly history = new NodeHistory();

  /** Returns the actions in partitions, followed by the verdict. */
  plan(nowMs: number, partitions = [partitionOf()], gains = true): string {
    const actions: string[] = [];
    const verdict = runPlan(planReclaim(this, partitions, this.history, nowMs), (action) => {
      if ('partition' in action) actions.push(action.type);
      return gains;
    });
    return [...actions, verdict].join(' ');
  }
}

test('only the coldest partitions evict', () => {
  expect(new ShortNode().plan(0, [partitionOf({ coldestAt: 100 }), partitionOf()])).toBe('clean evict freeing');
});

test('nothing is started while pending releases will suffice', () => {
  expect(new ShortNode().plan(0, [partitionOf({ releasingBytes: MIB })])).toBe('unchanged');
});

test.each([
  ['lru', 100, 10, 'evict'],
  ['lru', 100, 20, 'clean'],
  ['noeviction', 0, 10, 'clean'],
  ['volatile-lru', 100, 10, 'evict'],
  ['volatile-lru', 10, 5, 'clean'],
  ['volatile-lru', 0, 2, 'evict'],
  ['ttl', 100, 10, 'clean'],
] as const)(
  'with %s, %i percent of evictable and %i of dead bytes, the action is to %s',
  (policy, evictable, deadMib, action) => {
    const keptDeadShare = toleratedDeadShare(policy, evictable / 100);
    expect(new ShortNode().plan(0, [partitionOf({ deadMib, keptDeadShare })])).toBe(`${action} freeing`);
  },
);

test('a node that gains nothing asks the largest groups, and then all', () => {
  const node = new ShortNode();
  expect(node.plan(0, undefined, false)).toBe('evict evict-last-resort ask-largest-to-evict');
  expect(node.plan(500, undefined, false)).toBe('evict evict-last-resort ask-all-to-evict');
});

test('a node waits for its peers to clean while its parity shrinks, and only if that can end the shortage', () => {
  const node = Object.assign(new ShortNode(), { cleanableParityBytes: 10 * MIB, missingBytes: 11 * MIB });
  expect(node.plan(0)).toBe('evict freeing');
  node.missingBytes = MIB;
  for (let second = 0; second < 5; second++) {
    expect(node.plan(1_000 * second)).toBe('ask-peers-to-clean');
    node.parityBytes -= 4_096;
  }
});

test('a node does not wait again for bytes that were not freed, but for new ones', () => {
  const node = Object.assign(new ShortNode(), { cleanableParityBytes: 10 * MIB });
  const waits = (nowMs: number): boolean => node.plan(nowMs) === 'ask-peers-to-clean';
  expect([0, 1_000, 2_000].map(waits)).toEqual([true, true, false]);
  node.isShort = false;
  expect(node.plan(2_500)).toBe('enough');
  node.isShort = true;
  expect(waits(3_000)).toBe(false);
  node.cleanableParityBytes += 2 * MIB;
  expect(waits(4_000)).toBe(true);
});

test('a node with enough memory cleans for a full member before it evicts', () => {
  const node = Object.assign(new ShortNode(), { isShort: false });
  expect(node.plan(0, [partitionOf({ isMemberFull: true })], false)).toBe(
    'clean-for-members evict-for-members poll-members enough',
  );
});

function upkeepOf(
  partition: ReturnType<typeof partitionOf>,
  timesMs: number[],
  protectsRetained: boolean,
  needsRoom = false,
): string[] {
  return timesMs.map((nowMs) => {
    const actions: string[] = [];
    runPlan(planUpkeep(partition, nowMs, { protectsRetained, needsRoom }), ({ type }) => {
      actions.push(type);
      return false;
    });
    return actions.join(' ');
  });
}

test('an idle partition shrinks until that gains nothing, and later compacts', () => {
  expect(upkeepOf(partitionOf(), [0, 100, 500, 600, 3_000], false)).toEqual([
    'renew-dead-allowance',
    '',
    'shrink',
    '',
    'compact',
  ]);
});

test('a partition shrinks right after a write while some group waits for room', () => {
  expect(upkeepOf(partitionOf({ deadMib: 10 }), [0], false, true)).toEqual(['renew-dead-allowance shrink']);
});

test('upkeep waits until the group is redundant again, unless most of the partition is dead', () => {
  const partition = partitionOf({ deadMib: 40 });
  expect(upkeepOf(partition, [0, 500, 3_000], true)).toEqual(['renew-dead-allowance', '', '']);
  expect(upkeepOf(partition, [4_000, 7_000], false)).toEqual(['shrink', 'compact']);
  expect(upkeepOf(partitionOf({ deadMib: 70 }), [0, 500], true)).toEqual(['renew-dead-allowance', 'shrink']);
});
