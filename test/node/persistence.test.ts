import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../src/base/log.js';
import { Persistence } from '../../src/node/persistence.js';
import type { GroupImage } from '../../src/replication/group-image.js';
import { lackOfDisk } from '../../src/reports/status/sentences.js';
import { life } from '../cluster/some-maps.js';
import { someImage } from '../replication/some-images.js';
import { SegmentCandidates } from '../../src/replication/reusable-segments.js';

/** One shard of 4 KiB. */
const IMAGE: GroupImage = { ...someImage(), partitions: [], kept: new SegmentCandidates() };

let dataFolder: string;
beforeEach(() => {
  dataFolder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  return () => rmSync(dataFolder, { recursive: true });
});

function under(maxBytes: number): Persistence {
  const node = { self: life(1, 3), dataFolder, maxBytes, logger: NULL_LOGGER };
  const unused = { checkpoints: () => undefined, codecOf: () => expect.unreachable('there is no journal') };
  return new Persistence({ ...node, ...unused, persist: () => 'stop', heldBytes: () => 1, say: () => undefined });
}

test('a disk is held against the memory cap from the start', async () => {
  const lacks = [];
  for (const persistence of [under(Infinity), under(2 ** 60)]) {
    await persistence.start();
    await persistence.stop();
    lacks.push(lackOfDisk('n1', persistence.report));
  }
  expect(lacks).toEqual([undefined, expect.stringMatching(/^n1 needs .* for its values, and its disk has/)]);
});

test('values that do not fit under the cap keep the node from starting, and stay', async () => {
  await under(Infinity).write([IMAGE]);
  await expect(under(1_000).read()).rejects.toThrow('give it the --max-memory that it had');
  const next = under(Infinity);
  await next.read();
  expect(next.inheritance.lives.map(({ incarnation }) => incarnation)).toEqual(IMAGE.lives);
  expect(next.inheritance.passOn()[0]?.lives).toEqual([...IMAGE.lives, life(1, 3).incarnation]);
});

test('what would only have spared a transfer gives way, once the folder is this process’s', async () => {
  await under(Infinity).write([{ ...IMAGE, lives: [] }]);
  const file = join(dataFolder, 'values', 'group-3');
  const next = under(1_000);
  await next.read();
  expect([next.inheritance.isSettled, existsSync(file)]).toEqual([true, true]);
  await next.start();
  await next.stop();
  expect(existsSync(file)).toBe(false);
});
