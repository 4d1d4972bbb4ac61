import { constants } from 'node:os';
import { expect, test } from 'vitest';
import { diskError } from '../../../../src/platform/disk/lmdb/disk-errors.js';

const failed = (code: unknown): Error => Object.assign(new Error('it failed'), { code });

test.each(['EIO', constants.errno.EIO])('a disk error (%s) is to be retried before anything is removed', (code) => {
  const { code: reported, message } = diskError('data', 'appending', failed(code));
  expect(reported).toBe('DATA_CORRUPT');
  expect(message).toMatch(/restart the node first.*remove it/);
});

test('corruption is not retried', () => {
  const corrupted = -30796;
  expect(diskError('data', 'opening', failed(corrupted)).message).not.toContain('node first');
});
