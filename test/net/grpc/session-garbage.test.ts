/** Tests a Session stream with a client that sends invalid batches, or does not read. */
import { Client, credentials, status, type ClientDuplexStream, type ServiceError } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { SessionRequest, SessionResponse, SetRequest } from '../../../src/net/grpc/generated/dcache/v1/kv.js';
import { FakeNode, mapAnswers } from '../../support/fake-node.js';
import { waitFor } from '../../support/wait-for.js';

const GET = { $case: 'get', value: { key: Buffer.from('k') } } as const;

type Stream = ClientDuplexStream<Buffer, SessionResponse>;

let node: FakeNode;
let client: Client;

beforeEach(async () => {
  node = await FakeNode.start(mapAnswers());
  client = new Client(node.address, credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 });
});

afterEach(async () => {
  client.close();
  await node.kill();
});

interface Session {
  readonly stream: Stream;
  readonly failed: Promise<ServiceError>;
  readonly replies: SessionResponse['replies'];
  readonly grants: number[];
}

function openSession(): Session {
  const same = (bytes: Buffer): Buffer => bytes;
  const stream = client.makeBidiStreamRequest('/dcache.v1.Kv/Session', same, (bytes) => SessionResponse.decode(bytes));
  const replies: SessionResponse['replies'] = [];
  const grants: number[] = [];
  stream.on('data', (batch: SessionResponse) => {
    replies.push(...batch.replies);
    grants.push(...batch.grants);
  });
  const failed = new Promise<ServiceError>((resolve) => stream.on('error', (error) => resolve(error as ServiceError)));
  return { stream, failed, replies, grants };
}

const batch = (parts: Partial<SessionRequest>): Buffer =>
  Buffer.from(
    SessionRequest.encode({
      requests: [],
      pieces: [],
      grants: [],
      takesPieces: false,
      clusterId: '',
      ...parts,
    }).finish(),
  );

const count = (id: number): Buffer => {
  const request = {
    id,
    timeoutMs: 0,
    forwarded: false,
    valueBytes: 0,
    request: { $case: 'count', value: {} },
  } as const;
  return batch({ requests: [request] });
};

test('closes only that session, with INVALID_ARGUMENT', async () => {
  const healthy = openSession();
  const broken = openSession();
  healthy.stream.write(count(1));
  broken.stream.write(Buffer.from([0x0a, 0x7f, 0x01]));
  const error = await broken.failed;
  expect(error.code).toBe(status.INVALID_ARGUMENT);
  expect(error.metadata.get('dcache-code')).toEqual(['INVALID_ARGUMENT']);
  healthy.stream.write(count(2));
  await waitFor('both counts are answered', () => healthy.replies.length === 2);
  expect(healthy.replies.map(({ id }) => id)).toEqual([1, 2]);
  healthy.stream.cancel();
});

test('a request of an unknown kind gets a reply, as do the rest of its batch', async () => {
  const { stream, replies } = openSession();
  const unknown = Buffer.from([0x0a, 5, 0x08, 9, 0xfa, 0x01, 0]); // id 9, and the unknown field 31
  stream.write(Buffer.concat([unknown, count(10)]));
  await waitFor('both are answered', () => replies.length === 2);
  expect(replies.find(({ id }) => id === 9)?.reply).toMatchObject({
    $case: 'error',
    value: { code: 'INVALID_ARGUMENT' },
  });
  expect(replies.find(({ id }) => id === 10)?.reply).toMatchObject({ $case: 'count' });
  stream.cancel();
});

describe('a large value', () => {
  const announce = (id: number, valueBytes: number, request = setOf('k')): Buffer =>
    batch({ requests: [{ id, timeoutMs: 0, forwarded: false, valueBytes, request }] });
  const setOf = (key: string): { $case: 'set'; value: SetRequest } => ({
    $case: 'set',
    value: { ...SetRequest.decode(new Uint8Array()), key: Buffer.from(key) },
  });
  const piece = (id: number, bytes: number): Buffer =>
    batch({ pieces: [{ id, data: Buffer.alloc(bytes), givenUp: false }] });

  test('that is sent before it is granted, or is longer than announced, ends its session and is not stored', async () => {
    const early = openSession();
    // The first two use all the input memory.
    early.stream.write(
      Buffer.concat([
        announce(1, LIMITS.workingMemoryBytes / 2),
        announce(2, LIMITS.workingMemoryBytes / 2),
        announce(3, 10),
        piece(3, 10),
      ]),
    );
    expect((await early.failed).code).toBe(status.INVALID_ARGUMENT);
    const long = openSession();
    long.stream.write(announce(1, 100));
    await waitFor('it is granted', () => long.grants.includes(1));
    long.stream.write(piece(1, 101));
    expect((await long.failed).details).toContain('does not fit');
    expect(node.received).toEqual([]);
  });

  test('above the limit, of another kind of request, or beside an existing one, is refused at once', async () => {
    const { stream, replies } = openSession();
    stream.write(announce(1, LIMITS.maxValueBytes + 1));
    stream.write(batch({ requests: [{ id: 2, timeoutMs: 0, forwarded: false, valueBytes: 9, request: GET }] }));
    const both = { ...setOf('k'), value: { ...setOf('k').value, value: Buffer.from('here') } };
    stream.write(announce(3, 9, both));
    await waitFor('all are answered', () => replies.length === 3);
    expect(replies.map(({ id, reply }) => [id, reply?.$case === 'error' && reply.value.code])).toEqual([
      [1, 'VALUE_TOO_LARGE'],
      [2, 'INVALID_ARGUMENT'],
      [3, 'INVALID_ARGUMENT'],
    ]);
    stream.cancel();
  });

  test('is sent in one message to a client that has not declared support for pieces', async () => {
    const value = Buffer.alloc(LIMITS.largeValueBytes + 1, 7);
    node.answer = () => ({ type: 'get', value, version: 3 });
    const { stream, replies } = openSession();
    stream.write(batch({ requests: [{ id: 1, timeoutMs: 0, forwarded: false, valueBytes: 0, request: GET }] }));
    await waitFor('it is answered', () => replies.length === 1);
    const [{ reply, valueBytes } = { reply: undefined, valueBytes: -1 }] = replies;
    expect(valueBytes).toBe(0);
    expect(reply?.$case === 'get' && Buffer.compare(reply.value.value, value)).toBe(0);
    stream.cancel();
  });
});

test('a client may send all of its requests before it reads a reply', async () => {
  const total = 2_000;
  const large = Buffer.alloc(20_000, 'k');
  node.answer = () => ({ type: 'get', value: large, version: 1 });
  const { stream, replies } = openSession();
  stream.pause();
  for (let id = 1; id <= total; id++) {
    const request = { ...GET, value: { key: large } };
    const bytes = batch({ requests: [{ id, timeoutMs: 0, forwarded: false, valueBytes: 0, request }] });
    await new Promise((resolve) => stream.write(bytes, resolve));
  }
  stream.end().resume();
  await waitFor('all replies have arrived', () => replies.length === total);
  expect(replies.filter(({ reply }) => reply?.$case !== 'get')).toEqual([]);
});

test('request ids keep all 64 bits', async () => {
  const { stream, replies } = openSession();
  const ids = [1, 2n ** 53n, 2n ** 53n + 1n, 2n ** 64n - 1n];
  stream.write(Buffer.concat(ids.map((id) => count(id as number))));
  await waitFor('all are answered', () => replies.length === ids.length);
  expect(replies).toMatchObject(ids.map((id) => ({ id, reply: { $case: 'count' } })));
  stream.cancel();
});
