import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../src/base/log.js';
import type { GroupImage } from '../../src/core/replication/group-image.js';
import { SegmentCandidates } from '../../src/core/replication/resync/segment-candidates.js';
import { Persistence } from '../../src/node/persistence.js';
import { diskShortage } from '../../src/service/reports/status/disks.js';
import { incarnationOf } from '../core/cluster/some-maps.js';
import { someImage } from '../core/replication/some-images.js';
import { until } from '../support/until.js';
import { InternalErrors } from '../../src/service/containment/internal-errors.js';

/** One shard of 4 KiB. */
const IMAGE: GroupImage = { ...someImage(), partitions: [], retained: new SegmentCandidates() };

let dataFolder: string;
beforeEach(() => {
  dataFolder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  return () => rmSync(dataFolder, { recursive: true });
});

function withLimit(maxBytes: number, isClusterServing = false): Persistence {
  const node = { self: incarnationOf(1, 3), dataFolder, maxBytes, logger: NULL_LOGGER };
  const unused = {
    isClusterServing: () => isClusterServing,
    settleMs: 0,
    unsavedBytes: () => 5_000_000,
    checkpoints: () => undefined,
    codecOf: () => expect.unreachable('there is no journal'),
  };
  return new Persistence({
    ...node,
    ...unused,
    errors: new InternalErrors(),
    persist: () => 'stop',
    awaitsJournal: () => false,
    chosenLimitBytes: () => maxBytes,
    diskLimitBytes: () => Infinity,
    heldBytes: () => 1,
    print: () => undefined,
  });
}

test('the free disk space is compared with the memory limit from the start', async () => {
  const shortages = [];
  for (const persistence of [withLimit(Infinity), withLimit(2 ** 60)]) {
    await persistence.start();
    await persistence.stop();
    shortages.push(diskShortage('n1', persistence.report));
  }
  expect(shortages).toEqual([undefined, expect.stringMatching(/^n1 needs .* for its values, and its disk has/)]);
});

test('a stop is checked for what the node holds, whatever its limit, and the check leaves no file', async () => {
  const [check, other] = [await withLimit(2 ** 60).checkSave(), await withLimit(Infinity).checkSave()];
  expect(check).toMatchObject({ nodeId: 'n1', neededBytes: 5_000_000 + 2 ** 20, failure: '', disk: other.disk });
  expect(check.freeBytes).toBeGreaterThan(0);
  expect(readdirSync(join(dataFolder, 'values'))).toEqual([]);
});

test('data above the memory limit prevents the node from starting, and stays on disk', async () => {
  await withLimit(Infinity).write([IMAGE]);
  await expect(withLimit(1_000).read()).rejects.toThrow('restore its previous --max-memory');
  const next = withLimit(Infinity);
  await next.read();
  expect(next.restoredImages.incarnations.map(({ incarnation }) => incarnation)).toEqual(IMAGE.incarnations);
  expect(next.restoredImages.exportImages()[0]?.incarnations).toEqual([
    ...IMAGE.incarnations,
    incarnationOf(1, 3).incarnation,
  ]);
});

test('files that would only avoid a transfer are dropped once this process owns the directory', async () => {
  await withLimit(Infinity).write([{ ...IMAGE, incarnations: [] }]);
  const file = join(dataFolder, 'values', 'group-3');
  const next = withLimit(1_000);
  await next.read();
  expect([next.restoredImages.isSettled, existsSync(file)]).toEqual([true, true]);
  await next.start();
  await next.stop();
  expect(existsSync(file)).toBe(false);
});

test('the image of a node that had handed over is dropped under a lower limit', async () => {
  await withLimit(Infinity).write([{ ...IMAGE, hasDeparted: true }]);
  const next = withLimit(1_000);
  await next.read();
  expect(next.restoredImages.isSettled).toBe(true);
});

test.each(['group-3', 'journal-1'])(
  'an I/O error in %s counts as corruption, and does not prevent startup',
  async (name) => {
    mkdirSync(join(dataFolder, 'values'));
    writeFileSync(join(dataFolder, 'values', name), '');
    const persistence = withLimit(Infinity);
    vi.spyOn(persistence.folder, 'read').mockRejectedValue(Object.assign(new Error('i/o error'), { code: 'EIO' }));
    await persistence.read();
    expect(persistence.restoredImages.incarnations).toEqual([]);
  },
);

/** Starts a node on an image that it has no memory for, and so deletes. */
async function startWithoutTheImage(isClusterServing: boolean): Promise<Persistence> {
  await withLimit(Infinity).write([{ ...IMAGE, incarnations: [] }]);
  const persistence = withLimit(1_000, isClusterServing);
  await persistence.read();
  await persistence.start();
  return persistence;
}

const quarantined = (): readonly string[] =>
  readdirSync(join(dataFolder, 'set-aside'), { recursive: true, encoding: 'utf8' }).sort();

test('a deleted file survives under a second name until the cluster serves, also across starts', async () => {
  await (await startWithoutTheImage(false)).stop();
  expect(quarantined()).toEqual([expect.stringMatching(/^pending-/), expect.stringMatching(/^pending-.*group-3$/)]);
  const next = await startWithoutTheImage(true);
  await until('the extra hard links are removed', () => !existsSync(join(dataFolder, 'set-aside')));
  await next.stop();
});

test('nothing is deleted once files could not be quarantined', async () => {
  await withLimit(Infinity).write([IMAGE]);
  const persistence = withLimit(Infinity);
  await persistence.read();
  writeFileSync(join(dataFolder, 'set-aside'), '');
  persistence.restoredImages.onStale('a reason');
  await expect(persistence.folder.removeImage(3)).rejects.toThrow('could not be set aside');
  await persistence.stop();
  expect(existsSync(join(dataFolder, 'values', 'group-3'))).toBe(true);
});

test('files that an earlier process left undecided are watched like unread ones', async () => {
  await (await startWithoutTheImage(false)).stop();
  const next = withLimit(Infinity);
  const noted = vi.spyOn(next.restoredImages, 'noteUnreadFile');
  await next.read();
  expect(noted).toHaveBeenCalledOnce();
});

test('files that turn out to be irreplaceable are quarantined permanently', async () => {
  const persistence = await startWithoutTheImage(false);
  persistence.restoredImages.onStale('a reason');
  await persistence.stop();
  const next = await startWithoutTheImage(true);
  await until(
    'nothing is pending',
    () => !readdirSync(join(dataFolder, 'set-aside')).some((name) => name.startsWith('pending')),
  );
  await next.stop();
  expect(quarantined()).toEqual([expect.stringMatching(/^\d{4}-/), expect.stringMatching(/^\d{4}-.*group-3$/)]);
});
