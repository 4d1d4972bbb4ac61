/**
 * Tests requests that no client library sends. Nodes refuse them themselves, with the status and code from the error
 * table.
 */
import { credentials, Client, Metadata, status, type ServiceError } from '@grpc/grpc-js';
import { afterAll, expect, test } from 'vitest';
import { EMPTY_BYTES } from '../../src/base/bytes.js';
import { ERRORS, type ErrorCode } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { KvDefinition } from '../../src/net/grpc/generated/dcache/v1/kv.js';
import { serviceDefinition } from '../../src/net/grpc/service-definition.js';
import { sealCursor } from '../../src/service/sealed-cursor.js';
import { freshKey, type KvContext, needsFullSize } from './context.js';

const METHODS = serviceDefinition(KvDefinition);
type Methods = typeof METHODS;
type Method = Exclude<keyof typeof KvDefinition.methods, 'session'>;
type RequestOf<M extends Method> = Parameters<Methods[M]['requestSerialize']>[0];

/** A plain gRPC client, which sends no keepalive pings by default. */
const LONG_MESSAGES = {
  'grpc.max_send_message_length': 2 * LIMITS.maxClientMessageBytes,
  'grpc.use_local_subchannel_pool': 1,
};

const NO_TTL = { ttlMs: 0, keepTtl: false, condition: undefined, returnOld: false };

export function wire({ client, endpoints, largeValueBytes }: KvContext): void {
  let channel: Client | undefined;

  afterAll(() => channel?.close());

  /** Sends raw bytes, and resolves with the bytes of the reply. */
  function send(path: string, message: Buffer): Promise<Buffer> {
    channel ??= new Client(endpoints()[0] ?? '', credentials.createInsecure(), LONG_MESSAGES);
    return new Promise((resolve, reject) => {
      const same = (bytes: Buffer): Buffer => bytes;
      const deadline = { deadline: Date.now() + 30_000 };
      channel?.makeUnaryRequest(path, same, same, message, new Metadata(), deadline, (error, reply) => {
        if (reply !== undefined && error === null) resolve(reply);
        else reject(error ?? new Error('neither reply nor error'));
      });
    });
  }

  const ask = <M extends Method>(method: M, request: RequestOf<M>): Promise<Buffer> => {
    const serialize = METHODS[method].requestSerialize as (request: RequestOf<M>) => Buffer;
    return send(METHODS[method].path, serialize(request));
  };

  async function refused(work: Promise<Buffer>, code: ErrorCode): Promise<void> {
    const error = await work.then(
      () => undefined,
      (reason: unknown) => reason as ServiceError,
    );
    expect(error?.metadata.get('dcache-code'), error?.message).toEqual([code]);
    expect(error?.code).toBe(status[ERRORS[code].grpcStatus]);
  }

  const fullSize = needsFullSize(largeValueBytes);
  const tooLong = Buffer.alloc(LIMITS.maxKeyBytes + 1, 0x6b);
  const key = Buffer.from(freshKey('wire'));

  test.each([
    ['an empty key', EMPTY_BYTES],
    ['a key that is too long', tooLong],
  ])('%s is refused by every request that has a key', async (_name, bad) => {
    const code = 'KEY_TOO_LARGE';
    await refused(ask('get', { key: bad }), code);
    await refused(ask('set', { key: bad, value: EMPTY_BYTES, ...NO_TTL }), code);
    await refused(ask('delete', { key: bad, condition: undefined }), code);
    await refused(ask('inspect', { key: bad }), code);
    await refused(ask('expire', { key: bad, ttlMs: 1, conditions: [] }), code);
    await refused(ask('increment', { key: bad, delta: '1' }), code);
    await refused(ask('append', { key: bad, value: EMPTY_BYTES }), code);
  });

  test('a value that is too long for a unary reply is refused with the way out', fullSize, async () => {
    const long = freshKey();
    await ask('set', { key: Buffer.from(long), value: Buffer.alloc(LIMITS.maxAssembledBytes), ...NO_TTL });
    await client().append(long, 'x');
    await refused(ask('get', { key: Buffer.from(long) }), 'VALUE_TOO_LARGE');
    await client().delete(long);
  });

  test('a message that is too long is refused', fullSize, async () => {
    const value = Buffer.alloc(LIMITS.maxClientMessageBytes);
    await expect(ask('set', { key, value, ...NO_TTL })).rejects.toMatchObject({ code: status.RESOURCE_EXHAUSTED });
    expect(await client().exists(key)).toBe(false);
  });

  test('an out-of-range TTL is rejected', async () => {
    const set = { key, value: EMPTY_BYTES, ...NO_TTL };
    await refused(ask('set', { ...set, ttlMs: LIMITS.maxTtlMs + 1 }), 'INVALID_ARGUMENT');
    await refused(ask('expire', { key, ttlMs: LIMITS.maxTtlMs + 1, conditions: [] }), 'INVALID_ARGUMENT');
    await refused(ask('set', { ...set, ttlMs: 1, keepTtl: true }), 'INVALID_ARGUMENT');
    expect(await client().exists(key)).toBe(false);
  });

  test('a number that uses all 64 bits is rejected', async () => {
    const beyond = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01];
    const set = Buffer.from([0x0a, 1, 0x6b, 0x18, ...beyond]); // key "k", ttl_ms 2^64 - 1
    await refused(send(METHODS.set.path, set), 'INVALID_ARGUMENT');
  });

  test('a malformed message is rejected', async () => {
    await refused(send(METHODS.get.path, Buffer.from([0x0a, 0x7f, 0x01])), 'INVALID_ARGUMENT');
  });

  test('a condition on version 0 is refused', async () => {
    const condition = { condition: { $case: 'version', value: 0 } } as const;
    await refused(ask('delete', { key, condition }), 'INVALID_ARGUMENT');
    await refused(ask('set', { key, value: EMPTY_BYTES, ...NO_TTL, condition }), 'INVALID_ARGUMENT');
  });

  test('an oversized scan page is rejected', async () => {
    const scan = { prefix: EMPTY_BYTES, cursor: EMPTY_BYTES, limit: 0, withValues: false };
    await refused(ask('scan', { ...scan, limit: LIMITS.maxScanPage + 1 }), 'INVALID_ARGUMENT');
    await refused(ask('scan', { ...scan, prefix: tooLong }), 'INVALID_ARGUMENT');
  });

  test('a cursor that this scan did not return is rejected', async () => {
    const prefix = Buffer.from(freshKey('cursor'));
    await client().mset(['a', 'b', 'c'].map((name) => [`${prefix.toString()}/${name}`, 'v']));
    const scan = { prefix, limit: 1, withValues: false };
    const first = METHODS.scan.responseDeserialize(await ask('scan', { ...scan, cursor: EMPTY_BYTES }));
    const { cursor } = first;
    expect(cursor.length).toBeGreaterThan(0);
    const second = METHODS.scan.responseDeserialize(await ask('scan', { ...scan, cursor }));
    expect(second.entries).not.toEqual(first.entries);

    const changed = Buffer.from(cursor);
    changed[changed.length - 1] = (changed.at(-1) ?? 0) ^ 1;
    await refused(ask('scan', { ...scan, cursor: changed }), 'INVALID_ARGUMENT');
    await refused(ask('scan', { ...scan, cursor: cursor.subarray(0, 3) }), 'INVALID_ARGUMENT');
    await refused(ask('scan', { ...scan, prefix: prefix.subarray(1), cursor }), 'INVALID_ARGUMENT');
    await refused(ask('scan', { ...scan, cursor: Buffer.alloc(LIMITS.maxCursorBytes + 1, 1) }), 'INVALID_ARGUMENT');
    const foreignCursor = sealCursor(cursor.subarray(5), 'another cluster', prefix);
    await refused(ask('scan', { ...scan, cursor: foreignCursor }), 'INVALID_ARGUMENT');
  });
}
