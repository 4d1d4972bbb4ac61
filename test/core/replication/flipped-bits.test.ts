/**
 * Tests bit flips in open segments, which have no checksum yet. They are detected at the seal and repaired from the
 * other members.
 */
import { expect, it } from 'vitest';
import { GroupSimulation } from './group-world.js';

const SEED = 7;
const WRITES = 30;
const ROUNDS = 5;
const REPLICA = 4;

const missingIn = ({ nodes }: GroupSimulation): number =>
  nodes.reduce((sum, { replica }) => sum + (replica?.parity?.owed().length ?? 0), 0);

it('a replica folds none of it: its shard misses the segment until it has the bytes that the primary sealed', () => {
  const world = new GroupSimulation(SEED, 3, 2);
  world.settle();
  let maxMissing = 0;
  const write = (): void =>
    world.writeSome(WRITES, () => {
      maxMissing = Math.max(maxMissing, missingIn(world));
      return false;
    });
  write();
  for (let round = 0; round < ROUNDS; round++) {
    const flipped = [0, 1, 2].flatMap((position) => world.faults.flipBits(REPLICA, position, 'open'));
    expect(flipped.length).toBeGreaterThan(0);
    // A merge drops an open segment without sealing it.
    for (let rounds = 0; flipped.some(({ state, isRaw }) => state === 'open' && isRaw); rounds++) {
      if (rounds > 20) throw new Error('a segment stays open');
      write();
    }
    world.settle();
    expect(missingIn(world)).toBe(0);
    world.check();
  }
  expect(maxMissing).toBeGreaterThan(0);
});
