import { expect, test } from 'vitest';
import { fromLatin1 } from '../../src/base/bytes.js';
import { OmissionReport } from '../../src/base/omission-report.js';
import { recordsUnder } from '../../src/core/store/collections/bucket-records.js';
import type { CaptureStep } from '../../src/service/capture-messages.js';
import { stringsIn } from '../support/memory-spool.js';
import { NOW_MS, OneNode } from '../support/one-node-capture.js';

test('flushed and expired keys are omitted, and expiry times are in wall-clock time', async () => {
  const node = new OneNode();
  node.set('flushed', 'x');
  node.store.flush(node.version);
  node.set('expired', 'x', NOW_MS);
  node.set('kept', 'x', 9_000);
  node.store.clockOffsetMs = 2_000;
  const capture = await node.capture();
  expect(stringsIn(capture)).toEqual({ kept: 'x' });
  for (const { expiresAtMs } of capture.keys()) expect(expiresAtMs).toBe(7_000);
});

test('a capture during a large overwrite has the old value', async () => {
  const node = new OneNode();
  node.set('k', 'a'.repeat(600_000));
  node.store.addToRun(node.store.beginRun(fromLatin1('k'), 600_000, 0), new Uint8Array(400_000));
  expect(stringsIn(await node.capture())).toEqual({ k: 'a'.repeat(600_000) });
});

test('a partly evicted value is skipped and reported', async () => {
  const node = new OneNode();
  node.set('k', 'a'.repeat(600_000));
  const { partition, values } = node.store;
  const key = fromLatin1('k');
  partition.find(partition.keyTag(key), key, 0, key.length);
  const records = recordsUnder(partition, partition.found);
  const [tag, location] = [records.tagOf(1), records.find(1)];
  values.removeFragment({ tag, location, sizeBytes: partition.found.sizeBytes, version: records.run }, 'evict');
  const omissions = new OmissionReport();
  expect((await node.capture()).keys(omissions).next()).toMatchObject({ done: true });
  expect(omissions.toJSON()).toMatchObject({ omissions: [{ kind: 'leftover', count: 1, named: [{ key: 'k' }] }] });
});

test('a compressed value outlives its dictionary', async () => {
  const node = new OneNode();
  const text = 'The quick brown fox jumps over the lazy dog. '.repeat(3);
  node.compressor.take([{ number: 7, bytes: fromLatin1(text), isZstandard: true }], 7);
  node.store.set(
    fromLatin1('k'),
    node.compressor.compress(fromLatin1(text), 1_000) ?? expect.unreachable(),
    1,
    0,
    0,
    undefined,
    true,
  );
  const capture = await node.capture((step) => step === 'resume' && node.compressor.retainOnly(new Set()));
  expect(stringsIn(capture)).toEqual({ k: text });
});

test('a capture holds no memory of the store, and fails when its copies exceed their budget', async () => {
  const node = new OneNode();
  const value = 'x'.repeat(1_000_000);
  const overwrite = (): void => {
    for (let i = 0; i < 20; i++) node.set(`k${i}`, value);
    expect(node.store.pool.lingeringBytes).toBe(0);
  };
  overwrite();
  await expect(node.capture((step) => step === 'read' && overwrite())).rejects.toThrow('faster than the backup reads');
});

test('a flipped bit fails the capture', async () => {
  const node = new OneNode();
  for (let i = 0; i < 10; i++) node.set(`k${i}`, 'x'.repeat(1_000));
  node.store.partition.table.get(1).bytes[100] = 0x79;
  await expect(node.capture()).rejects.toMatchObject({ code: 'CHECKSUM_MISMATCH' });
});

test('concurrent collectors run one at a time', async () => {
  const node = new OneNode();
  node.set('k', 'v');
  const all = await Promise.all([1, 2, 3].map(async () => stringsIn(await node.capture())));
  expect(all).toEqual([{ k: 'v' }, { k: 'v' }, { k: 'v' }]);
});

test('late steps of an earlier attempt do not affect the next one', async () => {
  const { captures } = new OneNode();
  const send = (id: string, step: CaptureStep): Promise<unknown> =>
    captures.step({ id, step, pauseMs: 800, readsZstandard: true, awaitsDisks: false });
  await send('old', 'open');
  await send('old', 'release');
  await expect(send('old', 'gate')).rejects.toThrow('released');
  await send('new', 'open');
  await send('new', 'gate');
  await expect(send('old', 'resume')).rejects.toThrow('another capture');
  await send('old', 'release');
  expect(captures.gate.isClosed).toBe(true);
  await expect(send('new', 'read')).rejects.toThrow('out of order');
  expect(captures.gate.isClosed).toBe(false);
});
