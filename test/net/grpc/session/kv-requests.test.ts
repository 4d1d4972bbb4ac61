/** Tests that requests and replies round-trip through the generated messages. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { requestTimeout } from '../../../../src/actors/rpc-server.js';
import { DcacheError, ERROR_CODES } from '../../../../src/base/errors.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { KvReply, KvRequest } from '../../../../src/net/grpc/generated/dcache/v1/kv.js';
import { readReply, writeError, writeReply } from '../../../../src/net/grpc/session/kv-replies.js';
import { readRequest, type WireRequest, writeRequest } from '../../../../src/net/grpc/session/kv-requests.js';
import { someReply, someRequest } from '../../../support/request-arbitraries.js';

const ENVELOPE = { id: 1, timeoutMs: 0, forwarded: false, valueBytes: 0 };

test('a request of any kind round-trips', () => {
  fc.assert(
    fc.property(someRequest, (request) => {
      const bytes = KvRequest.encode({ ...ENVELOPE, request: writeRequest(request) }).finish();
      expect(readRequest(KvRequest.decode(bytes).request)).toEqual(request);
    }),
  );
});

test.each(['count', 'flush'] as const)('a %s of one partition round-trips, also for partition 0', (type) => {
  for (const partition of [0, 24]) {
    const bytes = KvRequest.encode({ ...ENVELOPE, request: writeRequest({ type, partition }) }).finish();
    expect(readRequest(KvRequest.decode(bytes).request)).toEqual({ type, partition });
  }
});

test('a page of one partition is requested with the cursor of its store', () => {
  const page = { prefix: Uint8Array.of(1), cursor: Uint8Array.of(2), limit: 5, withValues: true, partition: 3 };
  const bytes = KvRequest.encode({ ...ENVELOPE, request: writeRequest({ type: 'scan', ...page }) }).finish();
  expect(readRequest(KvRequest.decode(bytes).request)).toEqual({ type: 'scan', ...page });
});

test('a reply of any kind round-trips', () => {
  fc.assert(
    fc.property(someReply, (reply) => {
      const bytes = KvReply.encode({ id: 1, valueBytes: 0, reply: writeReply(reply) }).finish();
      expect(readReply(KvReply.decode(bytes).reply)).toEqual(reply);
    }),
  );
});

test.each(ERROR_CODES)('an error %s round-trips', (code) => {
  const bytes = KvReply.encode({ id: 1, valueBytes: 0, reply: writeError(new DcacheError(code, 'why')) }).finish();
  const attempt = (): unknown => readReply(KvReply.decode(bytes).reply);
  expect(attempt).toThrow(expect.objectContaining({ name: 'DcacheError', code, message: 'why' }));
});

test('a write that was rejected when it was decided arrives as an error', () => {
  const wire = writeReply({ type: 'rejected', code: 'VALUE_TOO_LARGE', message: 'too large' });
  expect(() => readReply(wire)).toThrow(expect.objectContaining({ code: 'VALUE_TOO_LARGE', message: 'too large' }));
});

test('a message of a later version is not mistaken for a known one', () => {
  expect(() => readRequest(undefined)).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
  expect(() => readReply(undefined)).toThrow(expect.objectContaining({ code: 'OUTCOME_UNKNOWN' }));
  const later = { $case: 'error' as const, value: { code: 'NOT_INVENTED_YET', message: 'why' } };
  expect(() => readReply(later)).toThrow(expect.objectContaining({ code: 'OUTCOME_UNKNOWN', message: 'why' }));
});

test('a set cannot both keep and replace its time to live', () => {
  const key = Uint8Array.of(1);
  const value = { key, value: key, ttlMs: 5, keepTtl: true, condition: undefined, returnOld: false };
  expect(() => readRequest({ $case: 'set', value })).toThrow('ttl_ms, ends_at_ms and keep_ttl are mutually exclusive');
});

test('a scan without a limit gets the default page', () => {
  const value = { prefix: Uint8Array.of(), cursor: Uint8Array.of(), limit: 0, withValues: false };
  expect(readRequest({ $case: 'scan', value })).toMatchObject({ limit: LIMITS.defaultScanPage });
});

test('a timeout has a default and a maximum', () => {
  expect(requestTimeout(0)).toBe(LIMITS.defaultRequestTimeoutMs);
  expect(requestTimeout(250)).toBe(250);
  expect(requestTimeout(2 ** 32 - 1)).toBe(LIMITS.maxRequestTimeoutMs);
});

test('a field that would be ignored is refused', () => {
  const key = Buffer.from('k');
  const step = { ...ENVELOPE, request: { $case: 'append', value: { key, value: key } } } as const;
  const transaction = (only: KvRequest): WireRequest => ({
    $case: 'transaction',
    value: { unchanged: [], requests: [only], script: undefined },
  });
  const refused: Record<string, WireRequest> = {
    'present: false': { $case: 'delete', value: { key, condition: { condition: { $case: 'present', value: false } } } },
    'absent: false': { $case: 'delete', value: { key, condition: { condition: { $case: 'absent', value: false } } } },
    'miss needs': { $case: 'delete', value: { key, condition: { condition: undefined, miss: '1.1' } } },
    'range and hash': { $case: 'get', value: { key, range: { first: 0, last: 1 }, hash: key } },
    value_bytes: transaction({ ...step, valueBytes: 9 }),
    write_id: transaction({ ...step, writeId: key }),
  };
  for (const [message, wire] of Object.entries(refused)) expect(() => readRequest(wire)).toThrow(message);
});
