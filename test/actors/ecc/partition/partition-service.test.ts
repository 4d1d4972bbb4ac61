/** Tests when a partition service replies to a request, and what it replies. */
import { beforeEach, describe, expect, test } from 'vitest';
import { ByteSlab } from '../../../../src/base/bytes.js';
import { DcacheError } from '../../../../src/base/errors.js';
import { ALWAYS } from '../../../../src/protocol/requests.js';
import { bytes, GET, SCAN, ServedPartition, set, type Tracked } from './served-partition.js';

let served: ServedPartition;

beforeEach(() => {
  served = new ServedPartition();
});

describe('a write', () => {
  test('is answered when its entry is committed, lease or not', () => {
    served.lease.isHeld = false;
    const write = served.execute(set('1'));
    expect(served.changes).toBe(1);
    expect(write.outcome).toBeUndefined();
    served.commit();
    expect(write.outcome).toMatchObject({ type: 'set', applied: true, version: 1 });
  });

  test('does not pass one that has waited for the primary to serve, and has yet to resume', () => {
    const write = (sequence: number): Tracked =>
      served.execute(set('v', { writeId: { stream: 1, sequence, acknowledged: 0, action: 'execute' } }));
    served.primary.serving = false;
    const first = write(1);
    served.primary.serving = true;
    const second = write(2);
    served.service.onProgress();
    const third = write(3);
    served.commit();
    expect([first, second, third]).toMatchObject([1, 2, 3].map((version) => ({ outcome: { version } })));
  });

  test('on a primary without replicas is answered under the lease', () => {
    served.primary.isSoleMember = true;
    served.lease.isHeld = false;
    const write = served.execute(set('1'));
    expect(write.outcome).toBeUndefined();
    served.lease.isHeld = true;
    served.service.onProgress();
    expect(write.outcome).toMatchObject({ type: 'set', applied: true });
  });

  test('whose condition fails waits for the write that it failed on, and for the lease', () => {
    const first = served.execute(set('1'));
    const second = served.execute(set('2', { condition: { type: 'absent' } }));
    expect(served.primary.lastIndex).toBe(1);
    served.lease.isHeld = false;
    served.commit();
    expect(first.outcome).toMatchObject({ applied: true });
    expect(second.outcome).toBeUndefined();
    served.lease.isHeld = true;
    served.service.onProgress();
    expect(second.outcome).toMatchObject({ type: 'set', applied: false });
  });

  test('waits outside the log while the uncommitted backlog is too large', () => {
    served.primary.isFull = true;
    const write = served.execute(set('1'));
    expect(served.primary.lastIndex).toBe(0);
    expect(write.pending.mayHaveApplied).toBe(false);
    served.primary.isFull = false;
    served.service.onProgress();
    expect(served.primary.lastIndex).toBe(1);
    expect(write.pending.mayHaveApplied).toBe(true);
  });

  test('that is refused when it is decided fails with the code', () => {
    served.committed(set('no number'));
    const write = served.execute({ type: 'increment', key: bytes('k'), delta: 1n });
    expect(write.outcome).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'not-done' });
  });
});

describe('a read', () => {
  test('is answered immediately if its key has no uncommitted change', () => {
    served.committed(set('1'));
    expect(served.execute(GET).outcome).toMatchObject({ type: 'get', value: bytes('1'), version: 1 });
  });

  test('sees an uncommitted write and waits for it', () => {
    served.committed(set('1'));
    served.execute(set('2'));
    const read = served.execute(GET);
    expect(read.outcome).toBeUndefined();
    served.commit();
    expect(read.outcome).toMatchObject({ value: bytes('2') });
  });

  test('of another key does not wait', () => {
    served.execute(set('1'));
    expect(served.execute({ type: 'get', key: bytes('other') }).outcome).toMatchObject({ value: null });
  });

  test('reads the value before it checks the lease', () => {
    served.committed(set('1'));
    const order: string[] = [];
    const read = served.decisions.read.bind(served.decisions);
    served.decisions.read = (...args) => {
      order.push('value');
      return read(...args);
    };
    Object.defineProperty(served.lease, 'isHeld', { get: () => order.push('lease') > 0 });
    served.execute(GET);
    expect(order).toEqual(['value', 'lease']);
  });

  test('that finds no lease is decided again when there is one', () => {
    served.committed(set('1'));
    served.lease.isHeld = false;
    const read = served.execute(GET);
    expect(read.outcome).toBeUndefined();
    served.committed(set('2'));
    served.lease.isHeld = true;
    served.service.onProgress();
    expect(read.outcome).toMatchObject({ value: bytes('2') });
  });

  test('waits while the primary does not serve', () => {
    served.committed(set('1'));
    served.primary.serving = false;
    const read = served.execute(GET);
    expect(read.outcome).toBeUndefined();
    served.primary.serving = true;
    served.service.onProgress();
    expect(read.outcome).toMatchObject({ value: bytes('1') });
  });

  test('that waits for a commit is not answered once the node has released the partition', () => {
    served.execute(set('1'));
    const read = served.execute(GET);
    served.primary.serving = false;
    served.commit();
    expect(read.outcome).toBeUndefined();
  });

  test('of an expired value reports a miss once the removal is committed', () => {
    served.committed(set('1', { lifetime: { type: 'ttl', ttlMs: 10 } }));
    served.wallMs += 10;
    const read = served.execute(GET);
    expect(served.primary.lastIndex).toBe(2);
    expect(read.outcome).toBeUndefined();
    served.commit();
    expect(read.outcome).toEqual({ type: 'get', value: null, version: 0 });
  });
});

test('a count omits expired keys, once their removal is committed', () => {
  served.committed(set('1', { lifetime: { type: 'ttl', ttlMs: 10 } }));
  served.wallMs += 10;
  const count = served.execute({ type: 'count' });
  expect(count.outcome).toBeUndefined();
  served.commit();
  expect(count.outcome).toMatchObject({ type: 'count', keys: 0 });
});

describe('a fast-path read', () => {
  const fastGet = (key = 'k', changed: object = {}): unknown =>
    served.service.tryFastRead({ type: 'get', key: bytes(key), ...changed }, new ByteSlab());

  test('returns a committed value or a miss', () => {
    served.committed(set('1'));
    expect(fastGet()).toEqual({ type: 'get', value: bytes('1'), version: 1 });
    expect(fastGet('other')).toEqual({ type: 'get', value: null, version: 0 });
    served.committed({ type: 'delete', key: bytes('k'), condition: ALWAYS });
    expect(fastGet()).toEqual({ type: 'get', value: null, version: 0 });
  });

  test('skips a key whose latest write is uncommitted', () => {
    served.committed(set('1'));
    served.committed(set('1', { key: bytes('other') }));
    served.execute(set('2'));
    expect(fastGet()).toBeUndefined();
    expect(fastGet('other')).toMatchObject({ value: bytes('1') });
    served.commit();
    expect(fastGet()).toMatchObject({ value: bytes('2') });
  });

  test('needs the lease, and a primary that serves', () => {
    served.committed(set('1'));
    served.lease.isHeld = false;
    expect([fastGet(), fastGet('other')]).toEqual([undefined, undefined]);
    served.lease.isHeld = true;
    served.primary.serving = false;
    expect([fastGet(), fastGet('other')]).toEqual([undefined, undefined]);
  });

  test('leaves an expired value to the slow path', () => {
    served.committed(set('1', { lifetime: { type: 'ttl', ttlMs: 10 } }));
    expect(fastGet()).toMatchObject({ value: bytes('1') });
    served.wallMs += 10;
    expect(fastGet()).toBeUndefined();
    // A clock that goes backwards revives no key.
    served.committed(set('1', { key: bytes('other') }));
    served.wallMs -= 10;
    expect(fastGet()).toEqual({ type: 'get', value: null, version: 0 });
  });

  test('leaves ranges, large values and remote records to the slow path', () => {
    served.committed(set('1'));
    expect(fastGet('k', { range: { start: 0, end: 0 } })).toBeUndefined();
    served.committed(set('x'.repeat(300_000), { key: bytes('large') }));
    expect(fastGet('large')).toBeUndefined();
    served.dropAll();
    expect(fastGet()).toBeUndefined();
  });
});

describe('a request that needs remote segments', () => {
  test('restarts from its lookup when they have arrived', async () => {
    served.committed(set('1'));
    served.needed = [3];
    const read = served.execute(GET);
    expect(served.rebuilds.map(({ numbers }) => numbers)).toEqual([[3]]);
    served.committed({ type: 'delete', key: bytes('other'), condition: ALWAYS });
    served.needed = [];
    served.execute(set('2'));
    served.rebuilds[0]?.resolve();
    await served.scheduler.settle();
    expect(read.outcome).toBeUndefined();
    served.commit();
    expect(read.outcome).toMatchObject({ value: bytes('2') });
  });

  test('fails without effect if they cannot be rebuilt', async () => {
    served.needed = [3];
    const write = served.execute(set('1'));
    served.rebuilds[0]?.reject(new DcacheError('ECC_UNDECODABLE', 'too few shards'));
    await served.scheduler.settle();
    expect(write.outcome).toMatchObject({ code: 'ECC_UNDECODABLE', outcome: 'not-done' });
  });

  test('requests the segments that a scan cannot read', async () => {
    served.committed(set('1'));
    const { table } = served.primary.store.partition;
    const segmentBytes = table.get(1).bytes.slice(0, table.get(1).length);
    served.dropAll();
    const scan = served.execute(SCAN);
    expect(served.rebuilds.map(({ numbers }) => numbers)).toEqual([[1]]);
    table.restoreBytes(1, segmentBytes);
    served.rebuilds[0]?.resolve();
    await served.scheduler.settle();
    expect(scan.outcome).toMatchObject({ entries: [{ key: bytes('k'), value: bytes('1') }] });
  });
});

describe('scan and count', () => {
  test('wait for all logged entries', () => {
    served.execute(set('1'));
    const [scan, count] = [served.execute(SCAN), served.execute({ type: 'count' })];
    expect(scan.outcome ?? count.outcome).toBeUndefined();
    served.commit();
    expect(scan.outcome).toMatchObject({ entries: [{ key: bytes('k'), value: bytes('1') }] });
    expect(count.outcome).toEqual({ type: 'count', keys: 1 });
  });

  test('an invalid scan cursor is refused', () => {
    expect(served.execute({ ...SCAN, cursor: bytes('x') }).outcome).toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

describe('when too few nodes are up', () => {
  beforeEach(() => {
    served.committed(set('1'));
    served.shortage = new DcacheError('NOT_ENOUGH_NODES', '1 of 3 nodes up, 2 needed');
  });

  test('a write is refused before anything is decided', () => {
    const write = served.execute(set('2'));
    expect(write.outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES', outcome: 'not-done' });
    expect(served.primary.lastIndex).toBe(1);
  });

  test('a read is answered under the lease, and refused without one', () => {
    expect(served.execute(GET).outcome).toMatchObject({ value: bytes('1') });
    served.lease.isHeld = false;
    expect(served.execute(GET).outcome).toMatchObject({ code: 'NOT_ENOUGH_NODES' });
  });
});

describe('when the primary is deposed', () => {
  test('a write with an entry has an unknown outcome', () => {
    const write = served.execute(set('1'));
    served.service.end();
    expect(write.outcome).toMatchObject({ code: 'OUTCOME_UNKNOWN', outcome: 'unknown' });
  });

  test('undecided writes and reads are rerouted', () => {
    served.execute(set('1'));
    const read = served.execute(GET);
    served.primary.isFull = true;
    const write = served.execute(set('2'));
    served.service.end();
    expect(served.returned).toEqual([write.pending, read.pending]);
    expect([read.outcome, write.outcome]).toEqual([undefined, undefined]);
  });
});
