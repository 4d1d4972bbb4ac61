/** Runs the matrix against one server, and records what a client can observe of each case. */
import { expect } from 'vitest';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { RedisSocket } from '../../support/redis-socket.js';
import { until } from '../../support/until.js';
import { normalize, parse, type Parsed } from '../differential/comparable-replies.js';
import type { Words } from '../differential/workload.js';
import { withConcurrentWriter, noOpWrite } from '../staging-cluster.js';
import type { Case, Row } from './cases.js';
import { LIBRARY, SCRIPT } from './rows.js';

/**
 * `events` is the sequence of keyspace events without `new`, and `new` lists the keys for which that event came.
 * `position of new` is the whole sequence. They are separate, so that a known difference in one cannot hide another.
 */
export const ASPECTS = ['reply', 'contents', 'events', 'new', 'position of new'] as const;
export type Aspect = (typeof ASPECTS)[number];
export type Observation = Readonly<Record<Aspect, string>>;

/** With this many connections the nodes batch their work, which saves most of their CPU time. */
const CONCURRENT_ROWS = 100;
/** A contending writer never pauses, so more of them would only slow down the rows. */
const CONTENDED_ROWS = 8;
/** Bounds the writes in flight, so that none reaches its deadline on a busy machine. */
const SETUP_BATCH = 16;
/** Fields of XINFO that depend on the clock or on the storage format. */
const UNSPECIFIED_FIELDS: readonly Parsed[] = ['$idle', '$inactive', '$radix-tree-keys', '$radix-tree-nodes'];
const READS: Readonly<Record<string, readonly string[]>> = {
  '+string': ['GET K'],
  '+hash': ['HGETALL K'],
  '+set': ['SMEMBERS K'],
  '+zset': ['ZRANGE K 0 -1 WITHSCORES'],
  '+list': ['LRANGE K 0 -1'],
  '+stream': ['XRANGE K - +'],
  '+ReJSON-RL': ['JSON.GET K'],
};
const GROUP_READS: readonly string[] = ['XINFO GROUPS K', 'XPENDING K g - + 9'];

export async function send(socket: RedisSocket, pipeline: readonly Words[]): Promise<Parsed[]> {
  // One string for the whole pipeline costs far less CPU time than a buffer for each word.
  const bulk = (word: string): string => `$${word.length}\r\n${word}\r\n`;
  socket.send(
    Buffer.from(pipeline.map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`).join(''), 'latin1'),
  );
  const replies: Parsed[] = [];
  while (replies.length < pipeline.length) replies.push(parse(await socket.reply()));
  return replies;
}

function withoutUnspecifiedFields(reply: Parsed): Parsed {
  if (typeof reply === 'string') return reply;
  const items = reply.items.map((item, i) =>
    UNSPECIFIED_FIELDS.includes(reply.items[i - 1] ?? '') ? '?' : withoutUnspecifiedFields(item),
  );
  return { sign: reply.sign, items };
}

/** Removes from a reply what Redis does not specify. */
function comparable(command: Words, reply: Parsed): Parsed {
  const [name = ''] = command;
  if (typeof reply === 'string') {
    const isOpaque = ['TTL', 'PTTL', 'DUMP', 'MEMORY', 'OBJECT'].includes(name) && !/^.?-/.test(reply);
    return isOpaque ? `${reply.charAt(0)}?` : reply;
  }
  if (name === 'XINFO') return withoutUnspecifiedFields(reply);
  if (/^[HSZ]SCAN$/.test(name)) {
    const [cursor = '', page = ''] = reply.items;
    return { sign: reply.sign, items: [cursor, normalize([name === 'SSCAN' ? 'SMEMBERS' : 'HGETALL'], page)] };
  }
  return normalize(/^(SPOP|.RAND.*)$/.test(name) ? ['SMEMBERS'] : command, reply);
}

function show(reply: Parsed): string {
  return typeof reply === 'string' ? reply : `${reply.sign}[${reply.items.map(show).join(' ')}]`;
}

/** Shows the replies to a case's pipeline. The command's own is the last, or the first result of EXEC. */
export function showReplies(
  { command }: Row,
  { pipeline, context }: Pick<Case, 'pipeline' | 'context'>,
  replies: readonly Parsed[],
): string {
  const last = replies.at(-1) ?? '';
  const own =
    pipeline.at(-1)?.[0] === 'EXEC' && typeof last !== 'string'
      ? { sign: last.sign, items: last.items.map((item, i) => (i === 0 ? comparable(command, item) : item)) }
      : comparable(command, last);
  return [...(context === 'pipelined' ? [] : replies.slice(0, -1)), own].map(show).join(' ');
}

/** Collects keyspace events by the prefix of their keys. */
class EventLog {
  private readonly events = new Map<string, string[]>();
  private readonly sentinels = new Map<string, () => void>();
  /** Rejects when the subscriber's connection ends. */
  private readonly reading: Promise<never>;

  constructor(subscriber: RedisSocket) {
    this.reading = this.read(subscriber);
    this.reading.catch(() => undefined);
  }

  /** Resolves once the earlier events of a slot have arrived. They are published in order, so a sentinel follows them. */
  async catchUp(socket: RedisSocket, tag: string): Promise<void> {
    const key = `${tag}sentinel:S`;
    const arrived = new Promise<void>((resolve) => this.sentinels.set(key, resolve));
    expect(await socket.ask('SET', key, '')).toBe('+OK\r\n');
    await Promise.race([arrived, this.reading]);
  }

  take(prefix: string): readonly string[] {
    const events = this.events.get(prefix) ?? [];
    this.events.delete(prefix);
    return events;
  }

  private async read(subscriber: RedisSocket): Promise<never> {
    for (;;) {
      const [, , channel, event] = scalarsOf(decodeReply(await subscriber.reply()));
      const [, database, prefix = '', letter] = /^__keyspace@(\d+)__:(.*)(.)$/.exec(String(channel)) ?? [];
      if (event === 'set') this.sentinels.get(`${prefix}${letter}`)?.();
      const shown = `${event} ${letter}${database === '0' ? '' : `@${database}`}`;
      this.events.set(prefix, [...(this.events.get(prefix) ?? []), shown]);
    }
  }
}

/** Returns the type, the contents and the presence of a TTL for each key. */
export async function inspect(socket: RedisSocket, row: Row, keys: readonly string[]): Promise<readonly string[]> {
  const types = await send(
    socket,
    keys.map((key) => ['TYPE', key]),
  );
  const reads = keys.map((key, i): readonly Words[] => {
    const type = show(types[i] ?? '');
    const groupReads = type === '+stream' && row.text.includes('GROUP') ? GROUP_READS : [];
    const lines = type === '+none' ? [] : ['PTTL K', ...(READS[type] ?? []), ...groupReads];
    return lines.map((line) => line.split(' ').map((word) => (word === 'K' ? key : word)));
  });
  const replies = await send(socket, reads.flat());
  return reads.map((commands, i) =>
    [types[i] ?? '', ...commands.map((words) => comparable(words, replies.shift() ?? ''))].map(show).join(' '),
  );
}

/** Groups the cases that are sent in one write. Lone commands and scripts are not grouped: that changes their path. */
export function batchesOf(cases: readonly Case[]): readonly (readonly Case[])[] {
  return [...new Set(cases.map(({ context }) => context))].flatMap((context) => {
    const batch = cases.filter((each) => each.context === context);
    return context === 'alone' || context === 'script' ? batch.map((each) => [each]) : [batch];
  });
}

async function observeRow(
  socket: RedisSocket,
  log: EventLog | undefined,
  row: Row,
  other: RedisSocket | undefined,
): Promise<readonly Observation[]> {
  const { cases, tag, command } = row;
  const setup = cases.flatMap((each) => each.setup);
  while (setup.length > 0) await send(other ?? socket, setup.splice(0, SETUP_BATCH));
  await log?.catchUp(socket, tag);
  for (const { prefix } of cases) log?.take(prefix);

  const replies = new Map<Case, string>();
  for (const batch of batchesOf(cases)) {
    const sending = send(
      socket,
      batch.flatMap(({ pipeline }) => pipeline),
    );
    const writes = batch.map(({ prefix }) => noOpWrite(`${prefix}K`));
    const parsed = await (other === undefined ? sending : withConcurrentWriter(other, writes, sending));
    for (const each of batch) replies.set(each, showReplies(row, each, parsed.splice(0, each.pipeline.length)));
  }

  // The reads come before the sentinel, because they make Redis delete a key whose expiry time has passed.
  const keys = (letter: string): readonly string[] => cases.map(({ prefix }) => prefix + letter);
  const contents = [await inspect(other ?? socket, row, keys('K'))];
  if (command.includes('O')) contents.push(await inspect(other ?? socket, row, keys('O')));
  if (command[0] === 'MOVE' || command.includes('DB')) {
    await socket.ask('SELECT', '1');
    contents.push(await inspect(socket, row, keys('K')));
  }
  await log?.catchUp(socket, tag);
  return cases.map((each, i) => {
    const events = log?.take(each.prefix) ?? [];
    const created = events.filter((event) => event.startsWith('new '));
    return {
      reply: replies.get(each) ?? '',
      contents: contents.map((column) => column[i]).join(', '),
      events: events.filter((event) => !created.includes(event)).join(', '),
      new: created.toSorted().join(', '),
      'position of new': events.join(', '),
    };
  });
}

/** Enables keyspace events and waits until every node publishes them. */
async function subscribe(subscriber: RedisSocket, addresses: readonly string[]): Promise<void> {
  expect(await subscriber.ask('CONFIG', 'SET', 'notify-keyspace-events', 'KAn')).toBe('+OK\r\n');
  expect(await subscriber.ask('FUNCTION', 'LOAD', LIBRARY)).toContain('matrix');
  for (const address of addresses) {
    const socket = await RedisSocket.open(address);
    try {
      await socket.ask('SCRIPT', 'LOAD', SCRIPT);
      await until(`${address} publishes keyspace events`, async () =>
        (await socket.ask('CONFIG', 'GET', 'notify-keyspace-events')).includes('K'),
      );
    } finally {
      socket.close();
    }
  }
  await subscriber.ask('PSUBSCRIBE', '__keyspace@*');
}

/**
 * Returns an observation for each case of each row.
 * @param addresses The Redis ports of all nodes, over which the rows are spread.
 * @param writerAddress The port of a second client, which prepares and inspects the keys, and contends for them meanwhile.
 */
export async function observe(
  addresses: readonly string[],
  rows: readonly Row[],
  writerAddress?: string,
): Promise<ReadonlyMap<Row, readonly Observation[]>> {
  const observations = new Map<Row, readonly Observation[]>();
  const subscriber = await RedisSocket.open(addresses[0] ?? '');
  try {
    await subscribe(subscriber, addresses);
    const log = new EventLog(subscriber);
    const queue = rows.entries();
    const work = async (): Promise<void> => {
      for (const [i, row] of queue) {
        const socket = await RedisSocket.open(addresses[i % addresses.length] ?? '');
        const other = writerAddress === undefined ? undefined : await RedisSocket.open(writerAddress);
        try {
          observations.set(row, await observeRow(socket, log, row, other));
        } finally {
          socket.close();
          other?.close();
        }
      }
    };
    await Promise.all(Array.from({ length: writerAddress === undefined ? CONCURRENT_ROWS : CONTENDED_ROWS }, work));
    return observations;
  } finally {
    subscriber.close();
  }
}

/**
 * Works like `observe`, without keyspace events. The scripts of Kvrocks alter errors and status replies, so it runs their
 * commands alone. It also reports another type with the code ERR.
 */
export async function observeKvrocks(address: string, rows: readonly Row[]): ReturnType<typeof observe> {
  const observations = new Map<Row, readonly Observation[]>();
  const socket = await RedisSocket.open(address);
  try {
    for (const row of rows) {
      const cases = row.cases.map((each) =>
        each.context === 'script'
          ? { ...each, pipeline: each.pipeline.map((words) => words.slice(-row.command.length)) }
          : each,
      );
      const withCode = (seen: Observation): Observation =>
        /^\+(?:none|ReJSON-RL)/.test(seen.contents)
          ? seen
          : { ...seen, reply: seen.reply.replace('-ERR', '-WRONGTYPE') };
      observations.set(row, (await observeRow(socket, undefined, { ...row, cases }, undefined)).map(withCode));
    }
    return observations;
  } finally {
    socket.close();
  }
}
