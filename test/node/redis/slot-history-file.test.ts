import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { ALL_SLOTS } from '../../../src/base/slots.js';
import { SlotHistoryFile } from '../../../src/node/redis/slot-history-file.js';

const [OLD, RECENT, HELD] = [0, 100, 200].map((first) => ({ first, last: first + 99 }));

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'slot-history-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

async function open(folder: string): Promise<SlotHistoryFile> {
  const file = new SlotHistoryFile(folder, NULL_LOGGER);
  await file.load();
  await file.saved;
  return file;
}

test('a restarted node knows which slots it has held, and until when', async () => {
  const [folder, nowMs] = [newFolder(), performance.now()];
  const before = await open(folder);
  expect(before.history.heldSince(-Infinity)).toEqual([]);
  before.history.note([OLD!], nowMs - 7_200_000);
  before.history.hold([RECENT!], nowMs - 1_200_000);
  before.history.hold([HELD!], nowMs - 600_000);
  await before.saved;
  const { history } = await open(folder);
  expect(history.heldSince(nowMs - 3_600_000)).toEqual([RECENT, HELD]);
  expect(history.heldSince(nowMs)).toEqual([HELD]);
  expect(history.heldSince(performance.now() + 1)).toEqual([]);
});

test('a damaged file stands for all slots', async () => {
  const [folder, nowMs] = [newFolder(), performance.now()];
  writeFileSync(join(folder, 'slot-history'), '\0\0\0');
  expect((await open(folder)).history.heldSince(nowMs)).toEqual([ALL_SLOTS]);
});
