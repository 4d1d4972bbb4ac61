import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkWorkerCount, recordWorkerCount } from '../../../src/node/workers/worker-count.js';

test('a data directory keeps the number of workers that first started in it', () => {
  const dataFolder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  onTestFinished(() => rmSync(dataFolder, { recursive: true }));
  const starting = (workers: number) => () => checkWorkerCount({ id: 'n1', workers, dataFolder });
  expect(starting(2)).not.toThrow();
  recordWorkerCount({ id: 'n1', workers: 4, dataFolder });
  expect(starting(4)).not.toThrow();
  for (const workers of [1, 2, 8]) expect(starting(workers)).toThrow('start n1 with --workers 4');
});
