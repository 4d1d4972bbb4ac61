import { expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { HeldGrant, MemoryGrant } from '../../../../src/core/replication/memory/grants.js';
import { NodeMemory } from '../../../../src/core/replication/memory/node-memory.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';

const MIB = 1024 ** 2;
const ENTRY_BYTES = 50_000;
const logFrom = (origin: number) => ({
  firstIndex: 1,
  lastIndex: 0,
  costAt: (index: number) => origin + index * ENTRY_BYTES,
});

function nodeMemory(): NodeMemory {
  const memory = new NodeMemory(
    new SlabPool(),
    { maxBytes: 256 * MIB, policy: 'lru' },
    { k: 3, m: 2, layout: STANDARD_LAYOUT },
  );
  memory.adjustGrants();
  return memory;
}

test('I110 holds while messages are lost, repeated and reordered', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const prng = new Prng(seed);
    const memory = nodeMemory();
    const [held, kept, primaryLog, memberLog] = [new HeldGrant(), new MemoryGrant(memory), logFrom(0), logFrom(777)];
    const messages: (() => void)[] = [];
    const send = (askedBytes: number): void => {
      const index = primaryLog.lastIndex;
      const returned = held.pendingReturn(primaryLog, index);
      messages.push(() => {
        memberLog.lastIndex = Math.max(memberLog.lastIndex, index);
        if (returned !== undefined) kept.onReturn(memberLog, index, returned);
        const freeBytes = kept.renew(memberLog, index, askedBytes);
        const reply = { index, freeBytes, surplusBytes: kept.surplusBytes(memberLog), returnSerial: kept.returnSerial };
        messages.push(() => held.onReply(primaryLog, reply, false));
      });
    };
    for (let step = 0; step < 300; step++) {
      if (prng.chance(1, 4) && held.availableBytes(primaryLog) >= ENTRY_BYTES) primaryLog.lastIndex++;
      if (prng.chance(1, 8)) held.tryReturn(primaryLog, 0);
      if (prng.chance(1, 2)) send(prng.chance(1, 4) ? prng.below(8 * MIB) : 0);
      messages.at(-1 - prng.below(10))?.();
      const inFlightBytes = (primaryLog.lastIndex - memberLog.lastIndex) * ENTRY_BYTES;
      expect(held.availableBytes(primaryLog) + inFlightBytes).toBeLessThanOrEqual(kept.outstanding(memberLog));
    }
    for (let round = 0; round < 3; round++) {
      messages.length = 0;
      held.tryReturn(primaryLog, 0);
      send(0);
      for (const deliver of messages) deliver();
    }
    expect(kept.returnSerial).toBeGreaterThan(0);
    expect(Math.abs(kept.outstanding(memberLog) - memory.usualGrantBytes)).toBeLessThan(1);
  }
});

test('a primary keeps a surplus that a write has asked for', () => {
  const [grant, log] = [new HeldGrant(), logFrom(0)];
  grant.onReply(log, { index: 0, freeBytes: 8 * MIB, surplusBytes: 7 * MIB }, false);
  expect([2 * MIB, MIB].map((neededBytes) => grant.tryReturn(log, neededBytes))).toEqual([false, true]);
  expect(grant.availableBytes(log)).toBe(MIB);
});
