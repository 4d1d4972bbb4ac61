import { expect, test } from 'vitest';
import { createGrpcServer, openChannel } from '../../../src/net/grpc/channel.js';
import { bindGrpcServer, closeGrpcServer } from '../../../src/net/grpc/server-connections.js';

const asIs = (bytes: Buffer): Buffer => bytes;
const PATH = '/test/listen';

test('an unanswered stream does not retain sent messages', async () => {
  const server = createGrpcServer(1024, 'nodes');
  const definition = { path: PATH, requestStream: true, responseStream: false };
  const codec = {
    requestSerialize: asIs,
    requestDeserialize: asIs,
    responseSerialize: asIs,
    responseDeserialize: asIs,
  };
  let received = 0;
  const all = new Promise<void>((resolve) =>
    server.addService(
      { listen: { ...definition, ...codec } },
      { listen: (call: NodeJS.ReadableStream) => call.on('data', () => ++received === 100 && resolve()) },
    ),
  );
  const client = openChannel(`127.0.0.1:${await bindGrpcServer(server, '127.0.0.1:0', '--listen')}`, 1024);
  const stream = client.makeClientStreamRequest(PATH, asIs, asIs, () => undefined);
  for (let n = 0; n < 100; n++) stream.write(Buffer.alloc(1_000));
  await all;
  // The field is private in grpc-js. If a later version moves it, this test fails and must be adapted.
  const kept = ['internalChannel', 'retryBufferTracker', 'totalAllocated'].reduce<unknown>(
    (part, name) => Reflect.get(part as object, name),
    client.getChannel(),
  );
  expect(kept).toBe(0);
  stream.cancel();
  client.close();
  await closeGrpcServer(server, 0);
});
