import { mkdtempSync, promises, readdirSync, readFileSync, rmSync, statfsSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { PLAIN } from '../../../src/net/security/dialer.js';
import { NodeBackups } from '../../../src/node/backup/node-backups.js';
import { SpoolFile } from '../../../src/platform/disk/spool-file.js';

const dataFolder = mkdtempSync(join(tmpdir(), 'dcache-save-'));
const disk = Object.assign(statfsSync(dataFolder), { bsize: 1024 ** 2, frsize: 1024 ** 2 });

beforeAll(() => {
  vi.spyOn(promises, 'statfs').mockResolvedValue(disk);
  syncBuiltinESMExports();
});

afterAll(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  rmSync(dataFolder, { recursive: true });
});

test('a save that could use the disk reserve or the space of the journal fails, and leaves only the previous file', async () => {
  let keptBytes = 0;
  const report = (): never => expect.unreachable();
  const backups = new NodeBackups({
    keptBytes: () => keptBytes,
    dataFolder,
    logger: NULL_LOGGER,
    totals: { writes: 0 },
    dialer: PLAIN,
    report,
  });
  backups.refusal = () => Promise.resolve(undefined);
  const save = (content: string, freeMib: number): Promise<string | undefined> => {
    disk.bavail = freeMib;
    backups.withRdb = (use) => use(() => Readable.from([Buffer.from(content)]));
    return backups.save();
  };
  expect(await save('first', 160)).toBeUndefined();
  expect(await save('second', 159)).toContain('159.0 MiB are free');
  keptBytes = 1024 * 1024;
  expect(await save('third', 160)).toContain('160.0 MiB are free');
  expect(backups.status).toMatchObject({ saves: 1, hasFailed: true });
  expect(readdirSync(dataFolder)).toEqual(['dump.rdb']);
  expect(readFileSync(join(dataFolder, 'dump.rdb'), 'utf8')).toBe('first');
});

test('the temporary data of a save may not use the disk reserve either', async () => {
  disk.bavail = 128;
  const spool = await SpoolFile.open(dataFolder);
  await expect(spool.reset(1).finally(() => spool.close())).rejects.toMatchObject({ code: 'DISK_FULL' });
});
