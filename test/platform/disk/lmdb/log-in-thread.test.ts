/**
 * Tests the log in an actor's thread. A clean stop releases it, and the same process can reopen it after the actor
 * crashes.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { ThreadActor } from '../../../../src/actors/runtime/thread-actor.js';
import { openRaftLog } from '../../../../src/platform/disk/lmdb/open-log.js';
import { requireBuild } from '../../../support/dist.js';

interface LogActor {
  append(count: number): number;
  crash(): void;
}

let folder: string;

beforeAll(requireBuild);
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-log-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

function start(): Promise<ThreadActor<LogActor>> {
  return ThreadActor.start({
    name: 'log',
    entry: new URL('./fixtures/log-thread.mjs', import.meta.url),
    options: folder,
    drainMs: 10_000,
    endMs: 5_000,
    onStuck: () => undefined,
    onFailure: () => undefined,
  });
}

async function lastIndexOnDisk(): Promise<number> {
  const { log, close } = await openRaftLog({ folder, maxTailBytes: 10_000, journalBytes: 20_000 });
  const last = log.lastIndex();
  await close();
  return last;
}

test('a clean stop releases the directory', async () => {
  const actor = await start();
  await expect(actor.ref.append(10)).resolves.toBe(10);
  await actor.stop();
  await expect(lastIndexOnDisk()).resolves.toBe(10);
});

test('an actor recovers the durable writes of its failed predecessor', async () => {
  for (const last of [10, 20, 30]) {
    const actor = await start();
    await expect(actor.ref.append(10)).resolves.toBe(last);
    await expect(actor.ref.crash()).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    await actor.stop();
  }
  await expect(lastIndexOnDisk()).resolves.toBe(30);
});

test('a corrupt directory is reported at startup, with its code', async () => {
  await (await start()).stop();
  writeFileSync(join(folder, 'log', 'data.mdb'), 'not a database');
  await expect(start()).rejects.toMatchObject({ code: 'DATA_CORRUPT' });
});
