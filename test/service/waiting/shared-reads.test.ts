/** Tests which reads are shared. */
import { expect, test } from 'vitest';
import { SharedReads } from '../../../src/service/waiting/shared-reads.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test('equal reads are made once, but a read that has started is not joined', async () => {
  const scheduler = new VirtualScheduler();
  const reads = new SharedReads<number>(scheduler.work);
  let count = 0;
  const read = (): Promise<number> => new Promise((resolve) => scheduler.after(10, resolve.bind(undefined, ++count)));
  const results = ['a', 'b', 'a'].map((name) => reads.run(name, read));
  await scheduler.advance(5);
  results.push(reads.run('a', read));
  await scheduler.advance(10);
  expect(await Promise.all(results)).toEqual([1, 2, 1, 3]);
});
