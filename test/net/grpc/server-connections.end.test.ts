/** Tests calls that are in flight when their server stops. */
import { type Client, Metadata, type sendUnaryData, type Server } from '@grpc/grpc-js';
import { afterEach, expect, test, vi } from 'vitest';
import { createGrpcServer, openChannel } from '../../../src/net/grpc/channel.js';
import { bindGrpcServer, closeGrpcServer } from '../../../src/net/grpc/server-connections.js';

const asIs = (bytes: Buffer): Buffer => bytes;
const METHOD = { path: '/test/wait', requestStream: false, responseStream: false } as const;
const CODEC = { requestSerialize: asIs, requestDeserialize: asIs, responseSerialize: asIs, responseDeserialize: asIs };

afterEach(() => vi.useRealTimers());

/** Starts a call that the server has accepted and that the test answers. */
async function callInFlight(): Promise<{
  readonly server: Server;
  readonly client: Client;
  readonly outcome: Promise<string>;
  readonly answer: () => void;
}> {
  const server = createGrpcServer(1024, 'clients');
  const taken = new Promise<sendUnaryData<Buffer>>((resolve) =>
    server.addService(
      { wait: { ...METHOD, ...CODEC } },
      { wait: (_call: unknown, answer: sendUnaryData<Buffer>) => resolve(answer) },
    ),
  );
  const client = openChannel(`127.0.0.1:${await bindGrpcServer(server, '127.0.0.1:0', '--listen')}`, 1024);
  const outcome = new Promise<string>((resolve) => {
    client.makeUnaryRequest(METHOD.path, asIs, asIs, Buffer.from('?'), new Metadata(), (error, reply) =>
      resolve(error?.details ?? String(reply)),
    );
  });
  const answer = await taken;
  return { server, client, outcome, answer: () => answer(null, Buffer.from('done')) };
}

test('they are answered within the grace period, although both ends have pings due', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const { server, client, outcome, answer } = await callInFlight();
  const closed = closeGrpcServer(server, 60_000);
  await vi.advanceTimersByTimeAsync(2_000);
  answer();
  expect(await outcome).toBe('done');
  vi.useRealTimers();
  client.close();
  await closed;
});

test('they are closed as soon as the grace period ends', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const { server, client, outcome } = await callInFlight();
  const closed = closeGrpcServer(server, 100);
  await vi.advanceTimersByTimeAsync(100);
  expect(await outcome).not.toBe('done');
  await closed;
  client.close();
});
