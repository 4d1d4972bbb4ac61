import { expect, test } from 'vitest';
import { type SaveCheck, saveObstacles, unsavedError } from '../../src/service/stop-safety.js';

const MIB = 2 ** 20;

function check(nodeId: string, disk: string, neededMib: number, freeMib: number): SaveCheck {
  return { nodeId, disk, neededBytes: neededMib * MIB, freeBytes: freeMib * MIB, failure: '' };
}

test('each disk must take the values of all nodes on it', () => {
  expect(saveObstacles([check('n1', 'a', 22, 40), check('n2', 'b', 22, 40), check('n3', 'c', 0, 0)])).toEqual([]);
  expect(saveObstacles([check('n1', 'a', 22, 40), check('n2', 'a', 22, 40), check('n3', 'b', 22, 14)])).toEqual([
    'n1, n2 need 44.0 MiB for their values, and their shared disk has 40.0 MiB free',
    'n3 needs 22.0 MiB for its values, and its disk has 14.0 MiB free',
  ]);
});

test('free space does not help a node that cannot write', () => {
  expect(saveObstacles([{ ...check('n1', 'a', 1, 40), failure: 'EROFS' }])).toEqual(['n1 cannot save (EROFS)']);
});

test('a definite failure decides the exit code before an unknown outcome', () => {
  const [saved, unknown, failed] = [
    { nodeId: 'n1', state: 'saved', reason: '' },
    { nodeId: 'n2', state: 'unknown', reason: 'slow' },
    { nodeId: 'n3', state: 'failed', reason: 'full' },
  ];
  expect(unsavedError([saved])).toBeUndefined();
  expect(unsavedError([saved, unknown])?.code).toBe('OUTCOME_UNKNOWN');
  expect(unsavedError([saved, unknown, failed])).toMatchObject({
    code: 'DISK_FULL',
    message: 'not every node has saved its values:\n  n2: slow\n  n3: full',
  });
});
