/** Bounds what a request costs three ecc nodes together (docs/internals/architecture.md#the-cost-of-a-request). */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Child } from '../support/child.js';

/**
 * Calls have a margin of 5%. Bytes have 10%, because they vary with the version of Node; optimised code allocates about
 * a third as much. Tasks are timers, ticks and write requests, and frames are those between nodes.
 */
const BOUNDS = {
  'local GET': { calls: 235, bytes: 3_850, promises: 0, tasks: 0, frames: 0, encodings: 0 },
  'local SET': { calls: 1_320, bytes: 22_800, promises: 0, tasks: 0, frames: 2, encodings: 0 },
  'local EVAL': { calls: 2_410, bytes: 49_000, promises: 9, tasks: 0, frames: 2, encodings: 0 },
  'forwarded GET': { calls: 570, bytes: 11_400, promises: 0, tasks: 0, frames: 2, encodings: 0 },
  'forwarded SET': { calls: 1_630, bytes: 30_600, promises: 0, tasks: 0, frames: 4, encodings: 0 },
  'forwarded EVAL': { calls: 2_820, bytes: 60_500, promises: 9, tasks: 0, frames: 4, encodings: 1 },
  // These count transaction messages. The applies of an MSET outlast its reply, so it has a wider margin.
  'ten-key MGET': { calls: 4_650, bytes: 135_000, promises: 72, frames: 8, messages: 4 },
  'ten-key MSET': { calls: 28_000, bytes: 730_000, messages: 20, requestFrames: 4.5 },
  'ten-key DEL': { calls: 26_000, bytes: 750_000, messages: 20, requestFrames: 4.5 },
  // These are per key.
  'local pipelined SET': { calls: 420, bytes: 3_300 },
  'forwarded pipelined SET': { calls: 470, bytes: 4_550 },
};

/**
 * Bytes per byte of the value; `sent` counts those between nodes. A read of sealed segments verifies them, which takes one
 * copy and one checksum. An overwrite includes replication, parity and cleaning, and has a margin of about 15%.
 */
const BYTE_BOUNDS = {
  'local GET of 16 KiB': { allocated: 0.05, copied: 1.1, checksummed: 1.1, sent: 0.05 },
  'local GET of 128 KiB': { allocated: 0.05, copied: 1.1, checksummed: 1.1, sent: 0.05 },
  'local GET of 2048 KiB': { allocated: 0.05, copied: 1.1, checksummed: 1.1, sent: 0.05 },
  'forwarded GET of 16 KiB': { allocated: 0.05, copied: 3.1, checksummed: 3.1, sent: 1.05 },
  'forwarded GET of 128 KiB': { allocated: 0.05, copied: 2.7, checksummed: 3.1, sent: 1.05 },
  'forwarded GET of 2048 KiB': { allocated: 0.05, copied: 3.3, checksummed: 3.1, sent: 1.05 },
  'forwarded SET of 16 KiB': { allocated: 0.5, copied: 23.5, checksummed: 16, sent: 3.5 },
  'forwarded SET of 128 KiB': { allocated: 0.5, copied: 26, checksummed: 19, sent: 3.9 },
  'forwarded SET of 2048 KiB': { allocated: 0.75, copied: 27, checksummed: 21, sent: 3.5 },
};

/**
 * Bytes per byte of the values, for nodes and collector together, and for a thread of the conversion
 * (docs/internals/backup.md#passes-over-the-bytes). `views` counts typed arrays per key instead.
 */
const BACKUP_BOUNDS = {
  200: {
    collection: { copied: 4.1, checksummed: 2.4, spooled: 1.2 },
    conversion: { copied: 3.4, checksummed: 1.2, read: 1.2, views: 1.2 },
  },
  4_096: {
    collection: { copied: 3.8, checksummed: 2.2, spooled: 1.1 },
    conversion: { copied: 3.3, checksummed: 1.1, read: 1.1, views: 2.2 },
  },
  262_144: {
    collection: { copied: 3.9, checksummed: 2.2, spooled: 1.1 },
    conversion: { copied: 3.3, checksummed: 1.1, read: 3.1 },
  },
};

/**
 * A restore, with the command and the nodes together. Requests and log entries are per 1,000 keys, and the others per byte
 * of the values. `sent` includes the command's requests, except for the first few, which use sessions. The command
 * builds objects for `records` of 1,000 short strings, and its parser takes `allocated` bytes of heap for each.
 */
const IMPORT_BOUNDS = {
  '4096 bytes': { requests: 28, entries: 35, copied: 20, checksummed: 11, sent: 2.1 },
  '200 bytes': { requests: 7, entries: 10, copied: 23, checksummed: 12, sent: 2.4, records: 1, allocated: 125 },
};

type Costs = Record<string, Record<string, number>>;

async function costsFrom(program: string, execArgv: string[], ...args: string[]): Promise<Costs> {
  const cwd = mkdtempSync(join(tmpdir(), 'dcache-costs-'));
  const child = new Child('nodes', [join(import.meta.dirname, program), cwd, ...args], { cwd, execArgv });
  onTestFinished(async () => {
    if (child.running) child.signal('SIGKILL');
    await child.exited;
    rmSync(cwd, { recursive: true, force: true });
  });
  expect((await child.exited).exitCode, child.tail).toBe(0);
  return JSON.parse(child.stdout) as Costs;
}

test('requests stay within their bounds', { timeout: 300_000 }, async () => {
  const costs = await costsFrom('request-costs.mjs', ['--max-opt=0', '--sampling-heap-profiler-suppress-randomness']);
  for (const [request, bounds] of Object.entries(BOUNDS)) {
    for (const [name, bound] of Object.entries(bounds)) {
      const count = costs[request]?.[name];
      expect.soft(count, `${name} of a ${request}`).toBeLessThanOrEqual(bound);
      expect
        .soft(count, `${name} of a ${request}: lower the bound, or repair the counter`)
        .toBeGreaterThanOrEqual(bound / 2);
    }
  }
});

test('large values stay within their bounds per byte', { timeout: 300_000 }, async () => {
  const costs = await costsFrom('byte-costs.mjs', []);
  for (const [request, bounds] of Object.entries(BYTE_BOUNDS)) {
    for (const [name, bound] of Object.entries(bounds)) {
      const count = costs[request]?.[name];
      expect.soft(count, `bytes ${name} by a ${request}`).toBeLessThanOrEqual(bound);
      if (request.startsWith('forwarded') && name !== 'allocated')
        expect.soft(count, `bytes ${name} by a ${request}: repair the counter`).toBeGreaterThanOrEqual(1);
    }
  }
});

test.each(Object.entries(BACKUP_BOUNDS))(
  'a backup of values of %s bytes stays within its bounds',
  { timeout: 300_000 },
  async (valueBytes, stages) => {
    const costs = await costsFrom('backup-costs.mjs', [], valueBytes);
    for (const [stage, bounds] of Object.entries(stages)) {
      for (const [name, bound] of Object.entries(bounds)) {
        const count = costs[stage]?.[name];
        expect.soft(count, `${name} in the ${stage}`).toBeLessThanOrEqual(bound);
        if (name !== 'views')
          expect.soft(count, `${name} in the ${stage}: repair the counter`).toBeGreaterThanOrEqual(1);
      }
    }
  },
);

test('an import stays within its bounds per key and per byte', { timeout: 300_000 }, async () => {
  const costs = await costsFrom('import-costs.mjs', []);
  for (const [values, bounds] of Object.entries(IMPORT_BOUNDS)) {
    for (const [name, bound] of Object.entries(bounds)) {
      const count = costs[values]?.[name];
      expect.soft(count, `${name} for values of ${values}`).toBeLessThanOrEqual(bound);
      expect
        .soft(count, `${name} for values of ${values}: lower the bound, or repair the counter`)
        .toBeGreaterThanOrEqual(bound / 3);
    }
  }
});
