/**
 * Counts the functions and files that one request enters, across all nodes. Each detour lengthens the request path, but
 * none shows in a benchmark by itself. Lower the bounds when you shorten the path; SHOW_WAY=1 prints it.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { NodeOptions } from '../../src/node/node-options.js';
import { TestAuthority } from '../support/certificates.js';
import { commandHere } from '../support/command-here.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { until } from '../support/until.js';
import { CountedNodes, type Way } from './counted-nodes.js';

const ROUNDS = 41;
/** A busy machine makes a way longer, never shorter. So does cleaning, for which the bounds of sets leave a fifth. */
const TRIES = 10;
const VALUE = 'v'.repeat(100);

interface Bound {
  readonly words: readonly string[];
  /** How many are sent together. */
  readonly atOnce: number;
  readonly calls: number;
  readonly files: number;
}

/** The key is one that the node leads which is asked. */
const SET = ['SET', 'KEY', VALUE];
const SET_FOR_A_WHILE = [...SET, 'EX', '100'];
const GET = ['GET', 'KEY'];

describe.each([
  {
    name: 'a cluster as it is without any settings',
    isGuarded: false,
    options: {},
    bounds: [
      { words: SET, atOnce: 1, calls: 1050, files: 90 },
      { words: SET, atOnce: 16, calls: 960, files: 80 },
      { words: GET, atOnce: 1, calls: 180, files: 47 },
      { words: GET, atOnce: 16, calls: 160, files: 45 },
    ],
  },
  {
    name: 'one with users, TLS, a cap, compression and times to live',
    isGuarded: true,
    options: { maxMemory: '200mb', eviction: 'lru', compression: 'on' },
    bounds: [
      { words: SET_FOR_A_WHILE, atOnce: 1, calls: 1700, files: 96 },
      { words: SET_FOR_A_WHILE, atOnce: 16, calls: 1400, files: 86 },
      { words: GET, atOnce: 1, calls: 240, files: 50 },
      { words: GET, atOnce: 16, calls: 215, files: 47 },
    ],
  },
] satisfies { name: string; isGuarded: boolean; options: NodeOptions; bounds: Bound[] }[])(
  'in $name',
  ({ isGuarded, options, bounds }) => {
    let authority: TestAuthority | undefined;
    let nodes: CountedNodes;
    let client: RedisSocket;
    let ownKey: string;

    const record = (words: readonly string[], atOnce: number, rounds: number): Promise<Way> => {
      const requests = Buffer.concat(Array.from({ length: atOnce }, () => request(...words)));
      return nodes.record(rounds, atOnce, async () => {
        client.send(requests);
        for (let i = 0; i < atOnce; i++) await client.reply();
      });
    };

    /** What the node leads itself takes by far the shortest way. */
    const findOwnKey = async (): Promise<string> => {
      let [found, fewest] = ['', Infinity];
      for (let i = 0; i < 12; i++) {
        const { calls } = await record(['GET', `key ${i}`], 1, 5);
        if (calls < fewest) [found, fewest] = [`key ${i}`, calls];
      }
      return found;
    };

    beforeAll(async () => {
      authority = isGuarded ? await TestAuthority.make() : undefined;
      const files = await authority?.files('n1');
      const tls = files === undefined ? {} : { tlsCert: files.cert, tlsKey: files.key, tlsCa: files.ca };
      nodes = new CountedNodes();
      await nodes.start({ ...options, ...tls });
      if (authority !== undefined) {
        const places = ['--endpoints', nodes.endpoints.join(','), '--tls-ca', authority.ca];
        const admin = ['user', 'set', 'default', '--role', 'admin', '--no-password', ...places];
        await until('the cluster can have users', async () => (await commandHere(admin)).exitCode === 0);
      }
      client = await RedisSocket.open(nodes.redis[0] ?? '', authority?.caText);
      await until('it takes writes', async () => (await client.ask('SET', 'key', VALUE)).startsWith('+OK'));
      ownKey = await findOwnKey();
    });

    afterAll(async () => {
      client.close();
      await nodes.stop();
      authority?.remove();
    });

    test.each(bounds)('$words.0, $atOnce at once: $calls calls, $files files', async ({ words, atOnce, ...most }) => {
      const own = words.map((word) => (word === 'KEY' ? ownKey : word));
      let { calls, files } = await record(own, atOnce, ROUNDS);
      for (let tried = 1; tried < TRIES && (calls > most.calls || files.length > most.files); tried++) {
        ({ calls, files } = await record(own, atOnce, ROUNDS));
      }
      const way = `${Math.round(calls)} calls in ${files.length} files\n${files.join('\n')}`;
      if (process.env.SHOW_WAY === '1') console.log(way);
      expect(calls, way).toBeLessThanOrEqual(most.calls);
      expect(files.length, way).toBeLessThanOrEqual(most.files);
    });
  },
);
