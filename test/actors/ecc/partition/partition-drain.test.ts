/**
 * Tests the draining of a partition before a graceful handover: no change starts until the partition is resumed or
 * closed.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import { bytes, GET, SCAN, ServedPartition, set } from './served-partition.js';

let served: ServedPartition;

beforeEach(() => {
  served = new ServedPartition();
});

describe('before a planned hand-over', () => {
  test('writes wait, and reads are answered', () => {
    served.committed(set('1'));
    served.service.drain();
    const write = served.execute(set('2'));
    const scan = served.execute(SCAN);
    expect(served.execute(GET).outcome).toMatchObject({ value: bytes('1') });
    expect([write.outcome, scan.outcome, served.primary.lastIndex]).toEqual([undefined, undefined, 1]);
    expect(served.service.isDrained).toBe(true);
  });

  test('it is drained when all accepted requests are committed and answered', () => {
    const write = served.execute(set('1'));
    served.service.drain();
    expect(served.service.isDrained).toBe(false);
    served.primary.commitIndex = served.primary.lastIndex;
    expect(served.service.isDrained).toBe(false);
    served.service.onProgress();
    expect(write.outcome).toMatchObject({ applied: true });
    expect(served.service.isDrained).toBe(true);
  });

  test('an expired value is left to the next primary to remove', () => {
    served.committed(set('1', { lifetime: { type: 'ttl', ttlMs: 10 } }));
    served.service.drain();
    served.wallMs += 11;
    const read = served.execute(GET);
    served.service.maintenance.step();
    expect([read.outcome, served.primary.lastIndex]).toEqual([undefined, 1]);
    served.service.end();
    expect(served.returned).toEqual([read.pending]);
  });

  test('a flush that has begun completes, and one that has not waits', async () => {
    served.committed(set('1'));
    for (let i = 0; i < 600; i++) served.committed(set('x', { key: bytes(`k${i}`) }));
    const first = served.execute({ type: 'flush' });
    served.service.drain();
    const second = served.execute({ type: 'flush' });
    expect(served.service.isDrained).toBe(false);
    await served.scheduler.settle();
    served.commit();
    expect(first.outcome).toEqual({ type: 'flush', removed: 601 });
    expect(second.outcome).toBeUndefined();
    expect(served.service.isDrained).toBe(true);
  });

  test('waiting requests run here if the handover is cancelled, and elsewhere otherwise', () => {
    served.service.drain();
    const write = served.execute(set('1'));
    served.service.resume();
    served.commit();
    expect(write.outcome).toMatchObject({ applied: true });
    served.service.drain();
    const late = served.execute(set('2'));
    served.service.end();
    expect(served.returned).toEqual([late.pending]);
  });
});
