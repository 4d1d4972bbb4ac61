/** Tests what the failed or interrupted import of large collections leaves behind, and what it reports. */
import { Readable } from 'node:stream';
import { expect, test, vi } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import type { KvRecord } from '../../../src/transfer/records/record.js';
import { setRecords } from '../../../src/transfer/records/set-records.js';
import type { DcacheClient } from '../../../src/client/client.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { EmptyCache } from '../../redis/scripts/empty-cache.js';
import { terminalHost } from '../../../src/cli/output/terminal-host.js';

/** Returns what the process would print if it ended now. */
function exitWarnings(): string {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  for (const listener of process.listeners('exit')) if (listener.name === 'runCleanups') listener(1);
  const text = write.mock.calls.map(([line]) => String(line)).join('');
  write.mockRestore();
  return text;
}

const FIELDS = Array.from({ length: 2_000 }, (_, i) => ({ name: Buffer.from(`${i}`), value: Buffer.of() }));

/** Imports two hashes of four requests each. `onRequest` may throw. */
function importInto(cache: EmptyCache, onRequest: (request: KvRequest, count: number) => void): Promise<unknown> {
  let count = 0;
  const execute = async (request: KvRequest): Promise<KvReply> => {
    await Promise.resolve();
    onRequest(request, ++count);
    return cache.answer(request);
  };
  const client = { requester: { execute, timeoutMs: 10_000 } } as unknown as DcacheClient<Buffer>;
  const records = ['a', 'b'].map((key): KvRecord => ({
    key: Buffer.from(key),
    value: Buffer.of(),
    ttlMs: undefined,
    large: { fields: () => FIELDS },
  }));
  const progress = { update: () => undefined, stop: () => undefined };
  return setRecords(client, Readable.from([{ records, position: 0 }]), progress, { host: terminalHost(false) });
}

function statesIn(cache: EmptyCache): readonly KvReply[] {
  return ['a', 'b'].map((key) => cache.answer({ type: 'inspect', key: Buffer.from(key) }));
}

test('a write is repeated from its start after a failover, and an exit meanwhile would warn of both keys', async () => {
  const cache = new EmptyCache();
  await importInto(cache, (_, count) => {
    if (count !== 5) return;
    expect(exitWarnings()).toMatch(/^warning: a may be truncated.*\nwarning: b may be truncated/);
    throw new DcacheError('OUTCOME_UNKNOWN', 'failed');
  });
  expect(statesIn(cache)).toMatchObject([{ fieldCount: FIELDS.length }, { fieldCount: FIELDS.length }]);
  expect(exitWarnings()).toBe('');
});

test('partial collections are deleted when the cluster is full', async () => {
  const cache = new EmptyCache();
  const imported = importInto(cache, ({ type }, count) => {
    if (count > 4 && type !== 'delete') throw new DcacheError('STORE_FULL', 'full');
  });
  await expect(imported).rejects.toThrow(/failed: full \(0 keys were set\)$/);
  expect(statesIn(cache)).toMatchObject([{ found: false }, { found: false }]);
});

test('nothing is deleted if the first write is refused', async () => {
  const types: string[] = [];
  const imported = importInto(new EmptyCache(), ({ type }) => {
    types.push(type);
    throw new DcacheError('STORE_FULL', 'full');
  });
  await expect(imported).rejects.toThrow('full');
  expect(types).not.toContain('delete');
});

test('every partial collection that cannot be deleted is named', async () => {
  const imported = importInto(new EmptyCache(), (_, count) => {
    if (count > 4) throw new DcacheError('NOT_ALLOWED', 'denied');
  });
  await expect(imported).rejects.toThrow(/a may be truncated.* b may be truncated/);
});
