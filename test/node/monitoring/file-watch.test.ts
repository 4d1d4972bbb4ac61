import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { FileWatch } from '../../../src/node/monitoring/file-watch.js';

const DEPS = {
  nodeId: 'n1',
  logger: NULL_LOGGER,
  checkLog: () => undefined,
  persistence: undefined,
  markers: [],
  lock: { renew: () => Promise.resolve(), release: () => undefined },
  onFailure: () => undefined,
};

test('a marker that has existed is written again, and no other', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [present, absent] = [join(folder, 'present'), join(folder, 'absent')];
  const watch = new FileWatch({ ...DEPS, markers: [present, absent] });
  writeFileSync(present, '4\n');
  expect(await watch.obstacles()).toEqual([]);
  rmSync(present);
  await watch.requireIntact();
  expect([readFileSync(present, 'utf8'), existsSync(absent)]).toEqual(['4\n', false]);
});

test('a node whose disk does not answer has not saved', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const watch = new FileWatch({ ...DEPS, checkLog: () => new Promise(() => undefined) });
  const outcome = watch.requireIntact().catch((error: unknown) => error);
  await vi.runAllTimersAsync();
  expect(await outcome).toMatchObject({
    code: 'DATA_CORRUPT',
    message: expect.stringContaining('cannot be checked') as string,
  });
});

test('a node whose directory another one has taken fails, and writes nothing there', async () => {
  const taken = new DcacheError('NODE_ID_IN_USE', 'taken');
  const [onFailure, checkLog] = [vi.fn(), vi.fn()];
  const lock = { ...DEPS.lock, renew: () => Promise.reject(taken) };
  await new FileWatch({ ...DEPS, lock, onFailure, checkLog }).obstacles();
  expect([onFailure.mock.calls, checkLog.mock.calls]).toEqual([[[taken]], []]);
});
