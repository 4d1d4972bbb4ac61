import { afterEach, expect, test, vi } from 'vitest';
import { temporaryRoot } from '../../../src/bench/cluster/temporary-folder.js';

const [TMPFS, EXT4] = [0x01021994, 0xef53];
afterEach(() => void vi.unstubAllEnvs());

test('a benchmark writes to disk if /tmp is in memory, unless TMPDIR is set', () => {
  vi.stubEnv('TMPDIR', undefined);
  const inMemory = (folder: string): number => (folder === '/tmp' ? TMPFS : EXT4);
  expect(temporaryRoot(inMemory)).toBe('/var/tmp');
  expect(temporaryRoot(() => EXT4)).toBe('/tmp');
  expect(temporaryRoot(() => TMPFS)).toBe('/tmp');
  vi.stubEnv('TMPDIR', '/dev/shm');
  expect(temporaryRoot(inMemory)).toBe('/dev/shm');
});
