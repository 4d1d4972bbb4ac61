/** Goes through the command table, and checks that a read is tracked wherever it counts as a hit or a miss. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { REQUESTED } from '../../redis-clients/matrix/differences.js';
import { LIBRARY, SCRIPT } from '../../redis-clients/matrix/rows.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const FUNCTION =
  "#!lua name=any\nredis.register_function('any', function(_, args) return redis.pcall(unpack(args)) end)";
const COMPUTED = 'return redis.pcall(unpack(ARGV))';
const IN_DATABASE = `redis.call('SELECT', 3) ${COMPUTED}`;

/** The ways to run a command, each with the database that it then reads. */
const CONTEXTS: Readonly<Record<string, (command: Words) => readonly [string, readonly Words[]]>> = {
  alone: (command) => ['0', [command]],
  'in another database': (command) => ['3', [['SELECT', '3'], command, ['SELECT', '0']]],
  'in a transaction': (command) => ['0', [['MULTI'], command, ['RPUSH', 'other', 'a'], ['EXEC']]],
  'in a script': (command) => ['0', [['EVAL_RO', COMPUTED, '0', ...command]]],
  'in a script that selects': (command) => ['3', [['EVAL', IN_DATABASE, '0', ...command]]],
  'in a script of a transaction': (command) => ['0', [['MULTI'], ['EVAL', COMPUTED, '0', ...command], ['EXEC']]],
  'in a function': (command) => ['0', [['FCALL', 'any', '0', ...command]]],
};

const isRead = (name: string): boolean => COMMANDS.get(name)?.flags.includes('readonly') === true;
const nameOf = (command: Words): string => command[0]?.toLowerCase() ?? '';
const ROWS = REQUESTED.filter(({ command }) => isRead(nameOf(command)));

let port: FakeRedisPort;
let reader: RedisSocket;
let writer: RedisSocket;

beforeAll(async () => {
  port = await FakeRedisPort.open((request) => Promise.resolve(cache.answer(request)));
  const cache = new EmptyCache(undefined, port.watch);
  [reader, writer] = [await port.connect(), await port.connect()];
  await reader.ask('HELLO', '3');
  await writer.ask('SCRIPT', 'LOAD', SCRIPT);
  for (const code of [LIBRARY, FUNCTION]) await writer.ask('FUNCTION', 'LOAD', code);
});

afterAll(() => port.close());

/** Sends a pipeline, and returns the invalidation messages that arrive until shortly after its last reply. */
async function send(socket: RedisSocket, pipeline: readonly Words[]): Promise<string> {
  const bulk = (word: string): string => `$${word.length}\r\n${word}\r\n`;
  let pushes = '';
  for (const sent of [pipeline, []]) {
    const text = [...sent, ['PING', 'the end']].map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`);
    socket.send(text.join(''));
    for (let reply = await socket.reply(); !reply.endsWith('the end\r\n'); reply = await socket.reply())
      if (reply.startsWith('>')) pushes += reply;
  }
  return pushes;
}

/** Returns the keys that a write invalidates after the command has run, or undefined if it has counted no lookup. */
async function trackedAmong(
  keys: readonly string[],
  setup: readonly Words[],
  command: Words,
  context: string,
): Promise<readonly string[] | undefined> {
  const [database, pipeline] = CONTEXTS[context]!(command);
  const lookups = (): number => {
    const { hits, misses } = port.node.service.activity.statistics;
    return hits + misses;
  };
  await send(reader, [['CLIENT', 'TRACKING', 'OFF']]);
  await send(writer, [['SELECT', database], ['DEL', ...keys], ...setup]);
  const before = lookups();
  expect(await send(reader, [['CLIENT', 'TRACKING', 'ON'], ...pipeline])).toBe('');
  if (lookups() === before) return undefined;
  await send(
    writer,
    keys.map((key) => ['SET', key, 'new']),
  );
  const pushes = await send(reader, []);
  return keys.filter((key) => pushes.includes(`\r\n${key}\r\n`));
}

test('every command that reads keys has a row', () => {
  const names = [...COMMANDS.values()].filter(({ name, keys, findKeys }) => isRead(name) && (keys[0] > 0 || findKeys));
  const covered = new Set(ROWS.map(({ command }) => nameOf(command)));
  expect(names.map(({ name }) => name).filter((name) => !covered.has(name))).toEqual([]);
});

test.each(Object.keys(CONTEXTS))('every key that a read counts %s is tracked', async (context) => {
  const untracked: string[] = [];
  let counted = 0;
  for (const { text, cases } of ROWS) {
    const alone = cases.filter((each) => each.context === 'alone');
    for (const { setup, pipeline, state } of alone.slice(0, 2)) {
      const command = pipeline[0]!;
      // A command may stop at its first key.
      const keys = command.filter((word) => word.startsWith('{')).slice(0, 1);
      const tracked = keys.length === 0 ? undefined : await trackedAmong(keys, setup, command, context);
      if (tracked !== undefined) counted++;
      if (tracked?.length === 0) untracked.push(`${text} | ${state}`);
    }
  }
  expect(untracked).toEqual([]);
  expect(counted).toBeGreaterThan(ROWS.length);
});

test.each(Object.keys(CONTEXTS))('all keys of SORT_RO and XREAD %s are tracked', async (context) => {
  const keys = ['list', 'weight:a', 'object:a'];
  const sort = ['SORT_RO', 'list', 'BY', 'weight:*', 'GET', 'object:*->field'];
  expect(await trackedAmong(keys, [['RPUSH', 'list', 'a']], sort, context)).toEqual(keys);
  const read = ['XREAD', 'STREAMS', 's', 't', '0', '0'];
  expect(await trackedAmong(['s', 't'], [['XADD', 's', '1-1', 'a', '1']], read, context)).toEqual(['s', 't']);
});
