import { copyFileSync, mkdtempSync, renameSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { FileFault } from '../../../src/actors/control/control-options.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { type OpenLog, openRaftLog } from '../../../src/platform/disk/lmdb/open-log.js';
import { SnapshotFolder } from '../../../src/platform/disk/snapshot-folder.js';
import { ValueFolder } from '../../../src/platform/disk/value-folder.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  return () => rmSync(folder, { recursive: true });
});

/** Each gets the path of a file, and that of an older copy of it. */
const MISHAPS: Readonly<Record<string, (path: string, copy: string) => void>> = {
  deleted: (path) => rmSync(path),
  renamed: (path) => renameSync(path, `${path}.old`),
  'replaced by an older copy': (path, copy) => renameSync(copy, path),
  'overwritten with an older copy': (path, copy) => copyFileSync(copy, path),
};

const namesOf = (faults: readonly FileFault[]): string[] => faults.map(({ path }) => basename(path));

async function openLog(): Promise<OpenLog> {
  const opened = await openRaftLog({ folder, maxTailBytes: 0, journalBytes: 20_000 });
  onTestFinished(opened.close);
  return opened;
}

function vote({ log }: OpenLog, term: number): void {
  log.append({ hardState: { term, vote: 1, commit: 0 }, entries: [], snapshot: undefined });
}

function openValues(): ValueFolder {
  const values = new ValueFolder(folder);
  onTestFinished(() => values.close());
  return values;
}

async function writeImage(values: ValueFolder, bytes: number): Promise<void> {
  await values.writeImage(1, [new Uint8Array(bytes)]);
  await values.nameImage(1);
}

describe.each(Object.entries(MISHAPS))('a file that is %s', (_, mishap) => {
  const copyOf = (path: string): string => {
    copyFileSync(path, join(folder, 'copy'));
    return join(folder, 'copy');
  };

  test('is noticed if it is the journal of the log, even after more appends', async () => {
    const [opened, path] = [await openLog(), join(folder, 'log', 'journal')];
    vote(opened, 1);
    const copy = copyOf(path);
    vote(opened, 2);
    expect(await opened.checkFiles()).toEqual([]);
    mishap(path, copy);
    vote(opened, 3);
    expect(namesOf(await opened.checkFiles())).toEqual(['journal']);
  });

  test('is noticed if it is the database of the log', async () => {
    const [opened, path] = [await openLog(), join(folder, 'log', 'data.mdb')];
    const copy = copyOf(path);
    opened.log.raiseVersion(NEWEST_CLUSTER_VERSION);
    expect(await opened.checkFiles()).toEqual([]);
    mishap(path, copy);
    expect(namesOf(await opened.checkFiles())).toEqual(['data.mdb']);
  });

  test('is noticed if it is the journal of the values, even after more appends', async () => {
    const values = openValues();
    await values.writeJournal(1, 0, Buffer.from('one'), false);
    const copy = copyOf(values.journalPath(1));
    await values.writeJournal(1, 3, Buffer.from('two'), false);
    expect(await values.checkFiles()).toEqual([]);
    mishap(values.journalPath(1), copy);
    await values.writeJournal(1, 6, Buffer.from('three'), false);
    expect(namesOf(await values.checkFiles())).toEqual(['journal-1']);
  });

  test('is noticed if it is an image', async () => {
    const values = openValues();
    await writeImage(values, 10);
    const copy = copyOf(values.imagePath(1));
    await writeImage(values, 20);
    expect(await values.checkFiles()).toEqual([]);
    mishap(values.imagePath(1), copy);
    expect(namesOf(await values.checkFiles())).toEqual(['group-1']);
  });

  test('is noticed if it is the snapshot', async () => {
    const snapshots = new SnapshotFolder(folder);
    const writer = await snapshots.create(1, 1);
    await writer.write(Buffer.from('state'));
    const file = await writer.finish();
    expect(await snapshots.check(file)).toBeUndefined();
    writeFileSync(join(folder, 'copy'), 'old');
    mishap(join(folder, file.name), join(folder, 'copy'));
    expect(await snapshots.check(file)).toMatchObject({ isLost: true });
  });
});

test('files that the node itself removes or replaces are not lost, even during a check', async () => {
  const values = openValues();
  for (let file = 1; file <= 20; file++) {
    await values.writeJournal(file, 0, Buffer.from('frame'), false);
    const [faults] = await Promise.all([values.checkFiles(), values.removeJournal(file), writeImage(values, file)]);
    expect(faults).toEqual([]);
  }
});

test('the journal files that came with a replacement are removed with the journal', async () => {
  const values = openValues();
  await values.writeJournal(5, 0, Buffer.from('frame'), false);
  truncateSync(values.journalPath(5));
  writeFileSync(values.journalPath(1), 'foreign');
  expect(namesOf(await values.checkFiles())).toEqual(['journal-5']);
  await values.removeJournal(5);
  expect(await values.journalFiles()).toEqual([]);
});
