/** Runs Apache Kvrocks, the reference for the JSON commands, because the packaged builds of Redis lack the module. */
import { join } from 'node:path';
import { freePorts } from '../../src/bench/cluster/free-ports.js';
import { NodeProcess } from '../../src/bench/cluster/node-process.js';
import { makeTempDir, removeTempDir } from '../../src/bench/cluster/temporary-folder.js';
import type { RedisServers } from '../../src/bench/rivals/redis.js';
import { untilReady } from '../../src/bench/rivals/rival.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEWER_SERVERS } from './newer-servers.js';

export async function startKvrocks(): Promise<RedisServers> {
  const [folder, ports] = [makeTempDir('kvrocks'), await freePorts(1)];
  const flags = ['--bind', '127.0.0.1', '--port', String(ports[0]), '--dir', folder, '--workers', '1'];
  const server = new NodeProcess('kvrocks', [NEWER_SERVERS.kvrocks ?? 'kvrocks', ...flags], join(folder, 'output.log'));
  const stop = async (): Promise<void> => {
    await server.kill();
    removeTempDir(folder);
  };
  try {
    await untilReady('kvrocks', new AbortController().signal, async () => {
      const socket = await RedisSocket.open(`127.0.0.1:${ports[0]}`);
      return socket.ask('PING').finally(() => socket.close());
    });
  } catch (error) {
    await stop();
    throw error;
  }
  return { ports, pids: [server.pid], stop };
}
