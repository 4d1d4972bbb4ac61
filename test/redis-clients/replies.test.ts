/**
 * Checks the replies of every command byte for byte. Except for dcache-specific.ts, json.ts and newer-commands.ts, they
 * are those of Redis 7.0.15, from which the scripts were recorded.
 */
import { NEWER_COMMANDS } from './scripts/newer-commands.js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { COMMANDS } from '../../src/redis/commands/command-table.js';
import { testNearCache } from '../client/near/on-a-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { testAcrossNodes } from './across-nodes.js';
import { SHAPES, someFollower } from './redis-cluster.js';
import { CONNECTION } from './scripts/connection.js';
import { DATABASES } from './scripts/databases.js';
import { DCACHE_SPECIFIC } from './scripts/dcache-specific.js';
import { HASHES } from './scripts/hashes.js';
import { JSON_DOCUMENTS } from './scripts/json.js';
import { KEYSPACE } from './scripts/keyspace.js';
import { EXPIRY } from './scripts/lifetimes.js';
import { LISTS } from './scripts/lists.js';
import { LUA } from './scripts/lua.js';
import { NUMBERS } from './scripts/numbers.js';
import { RENAMES } from './scripts/renames.js';
import { requestOf, shown, type Line } from './scripts/script.js';
import { SETS } from './scripts/sets.js';
import { SORTED_SETS } from './scripts/sorted-sets.js';
import { STREAMS } from './scripts/streams.js';
import { STRINGS } from './scripts/strings.js';
import { testSignals } from './signals.js';

const SCRIPTS = Object.entries({
  ...STRINGS,
  ...NUMBERS,
  ...HASHES,
  ...SETS,
  ...LISTS,
  ...SORTED_SETS,
  ...STREAMS,
  ...JSON_DOCUMENTS,
  ...EXPIRY,
  ...KEYSPACE,
  ...RENAMES,
  ...LUA,
  ...CONNECTION,
  ...DATABASES,
  ...NEWER_COMMANDS,
  ...DCACHE_SPECIFIC,
});

test('the scripts cover every command', () => {
  const covered = new Set(SCRIPTS.flatMap(([, lines]) => lines.map(([line]) => line.split(' ')[0]?.toLowerCase())));
  // These commands close the connection or have node-specific replies, and are tested separately.
  const others = ['quit', 'info', 'command', 'monitor', 'time'];
  for (const { name, group } of COMMANDS.values()) if (group === 'pubsub') others.push(name);
  expect([...COMMANDS.keys()].filter((name) => !covered.has(name) && !others.includes(name))).toEqual([]);
});

describe.each(SHAPES)('in %s', (_, shape) => {
  let cluster: ProcessCluster | undefined;
  let address = '';

  beforeAll(async () => {
    cluster = await ProcessCluster.start(shape);
    address = cluster.planOf(await someFollower(cluster)).redis;
  });
  afterAll(() => cluster?.stop());

  /** Runs `work` on a connection of its own, to an empty cache. */
  async function connected<T>(work: (socket: RedisSocket) => Promise<T>): Promise<T> {
    const socket = await RedisSocket.open(address);
    try {
      expect(await socket.ask('FLUSHALL')).toBe('+OK\r\n');
      return await work(socket);
    } finally {
      socket.close();
    }
  }

  test.each(SCRIPTS)('%s', async (__, lines) => {
    const sequential = await connected(async (socket) => {
      const answered: Line[] = [];
      for (const [line, expected] of lines) {
        socket.send(requestOf(line));
        answered.push([line, shown(await socket.reply(), expected)]);
      }
      return answered;
    });
    expect(sequential).toEqual(lines);

    const pipelined = await connected(async (socket) => {
      socket.send(Buffer.concat(lines.map(([line]) => requestOf(line))));
      const answered: Line[] = [];
      for (const [line, expected] of lines) answered.push([line, shown(await socket.reply(), expected)]);
      return answered;
    });
    expect(pipelined).toEqual(lines);
  });

  const started = (): ProcessCluster => cluster ?? expect.fail('it has started');
  describe('across nodes', () => testAcrossNodes(started));
  describe('with a near cache', () => testNearCache(started, shape.mode));

  test('HELLO 3 changes the reply format', async () => {
    await connected(async (socket) => {
      const hello = await socket.ask('HELLO', '3', 'AUTH', 'default', 'any', 'SETNAME', 'me');
      expect(hello).toMatch(
        /^%7\r\n\$6\r\nserver\r\n\$5\r\nredis\r\n\$7\r\nversion\r\n\$\d\r\n7\.[\d.]+\r\n\$5\r\nproto\r\n:3\r\n\$2\r\nid\r\n:\d+\r\n\$4\r\nmode\r\n\$10\r\nstandalone\r\n\$4\r\nrole\r\n\$6\r\nmaster\r\n\$7\r\nmodules\r\n\*1\r\n%4\r\n\$4\r\nname\r\n\$6\r\nReJSON\r\n\$3\r\nver\r\n:20800\r\n\$4\r\npath\r\n\$0\r\n\r\n\$4\r\nargs\r\n\*0\r\n$/,
      );
      expect(await socket.ask('GET', 'none')).toBe('_\r\n');
      expect(await socket.ask('SET', 'none', '1', 'XX')).toBe('_\r\n');
      expect(await socket.ask('MGET', 'none')).toBe('*1\r\n_\r\n');
      expect(await socket.ask('CONFIG', 'GET', 'timeout')).toBe('%1\r\n$7\r\ntimeout\r\n$1\r\n0\r\n');
      expect(await socket.ask('INFO', 'replication')).toMatch(/^=\d+\r\ntxt:# Replication\r\nrole:master\r\n/);
      expect(await socket.ask('CLIENT', 'INFO')).toMatch(/^=\d+\r\ntxt:id=\d+ .* name=me .*resp=3 .*\n\r\n$/);
      expect(await socket.ask('RESET')).toBe('+RESET\r\n');
      expect(await socket.ask('GET', 'none')).toBe('$-1\r\n');
    });
  });

  test('INFO has the fields that clients check on connect', async () => {
    const info = await connected((socket) => socket.ask('INFO'));
    const fields = ['redis_version:7.', 'redis_mode:standalone', 'role:master', 'loading:0', 'cluster_enabled:0'];
    for (const field of [...fields, 'connected_slaves:0', 'arch_bits:64', 'maxmemory_policy:']) {
      expect(info).toContain(`\r\n${field}`);
    }
  });

  test('COMMAND lists every command, without null entries', async () => {
    await connected(async (socket) => {
      expect(await socket.ask('COMMAND', 'COUNT')).toBe(`:${COMMANDS.size}\r\n`);
      for (const reply of [await socket.ask('COMMAND'), await socket.ask('COMMAND', 'DOCS')]) {
        for (const name of COMMANDS.keys()) expect(reply).toContain(`$${name.length}\r\n${name}\r\n`);
        expect(reply).not.toContain('$-1');
      }
    });
  });

  testSignals(() => address);

  test('QUIT is answered, and the connection closes', async () => {
    const all = await connected((socket) => {
      socket.send(Buffer.concat([requestOf('SET a 1'), requestOf('QUIT'), requestOf('SET a 2')]));
      return socket.rest();
    });
    expect(all).toBe('+OK\r\n+OK\r\n');
    expect(await connected((socket) => socket.ask('TIME'))).toMatch(/^\*2\r\n\$10\r\n\d+\r\n\$\d\r\n\d+\r\n$/);
  });
});
