import { connect, type ClientHttp2Session, type Settings } from 'node:http2';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createGrpcServer } from '../../../src/net/grpc/channel.js';
import { bindGrpcServer, closeGrpcServer } from '../../../src/net/grpc/server-connections.js';

const MIB = 1024 * 1024;

describe('the flow-control window of a client', () => {
  const server = createGrpcServer(MIB, 'clients');
  let session: ClientHttp2Session;
  let settings: Settings;

  beforeAll(async () => {
    const port = await bindGrpcServer(server, '127.0.0.1:0', '--listen');
    session = connect(`http://127.0.0.1:${port}`);
    settings = await new Promise((resolve) => session.once('remoteSettings', resolve));
  });
  afterAll(async () => {
    session.destroy();
    await closeGrpcServer(server, 0);
  });

  test('is 1 MiB per stream', () => {
    expect(settings.initialWindowSize).toBe(MIB);
  });

  test('and on the whole connection', async () => {
    await expect.poll(() => session.state.remoteWindowSize).toBe(MIB);
  });
});
