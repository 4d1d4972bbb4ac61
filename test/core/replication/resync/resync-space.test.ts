import { expect, test } from 'vitest';
import { ResyncSpace } from '../../../../src/core/replication/resync/resync-space.js';

test('a node that adds a position pauses its stream, and frees the memory for a window itself', () => {
  const partition = {};
  let [freeBytes, isReclaiming] = [10, false];
  const space = new ResyncSpace({
    needs: () => [{ awaitedBytes: 300, finalBytes: 300, longest: partition }],
    deficitFor: (bytes) => Math.max(0, bytes - freeBytes),
    windowBytes: () => 50,
    reclaimFor: (bytes) => ([freeBytes, isReclaiming] = [bytes, true]),
    stopReclaiming: () => (isReclaiming = false),
    memory: { limitBytes: 1_000, heldBytes: 990, deferredBytes: 0 },
  });
  const states = [0, 100, 200].map((nowMs) => {
    space.reevaluate(nowMs);
    return `${space.pressureOf(partition)} ${freeBytes} ${isReclaiming}`;
  });
  expect(states).toEqual(['relieving 10 false', 'relieving 50 true', 'none 50 false']);
});
