/**
 * Sends random pipelines through a connection to a plane that reorders requests as much as the real ones may, and
 * compares the result with sequential execution (docs/internals/replication.md, I40).
 */
import { setImmediate as nextIteration } from 'node:timers/promises';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { partitionNumber, slotOf } from '../../../src/base/slots.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { requestBytes } from '../../../src/protocol/request-sizes.js';
import { isWrite, type KvRequest } from '../../../src/protocol/requests.js';
import { isScripted } from '../../../src/protocol/programs.js';
import { isSmall } from '../../../src/net/protocols/forwarding/kv-frames.js';
import { SMALL_WRITE_BYTES } from '../../../src/redis/ordering/connection-order.js';
import type { AccessKind } from '../../../src/redis/ordering/write-order.js';
import type { Execute } from '../../support/callers.js';
import { runs } from '../../support/effort.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { request } from '../../support/redis-socket.js';
import { seedOf } from '../../support/seeds.js';
import { eccTopology } from '../../support/topology.js';
import { CommandFixture } from '../commands/commands-on-a-store.js';

const SEED = seedOf(40);
const MAX_COMMANDS = 40;
/** A connection that has been silent for this long is stuck. Retries wait for timers, so iterations cannot tell. */
const MAX_IDLE_MS = 20_000;
/** With three partitions, at least two of these tags share one. */
const TAGS = ['a', 'b', 'c', 'd'];

/** The commands that show the state of a key, by the last letter of its name. Each write leads to a new state. */
const PROBES: Readonly<Record<string, string>> = {
  n: 'get',
  v: 'strlen',
  h: 'hlen',
  l: 'llen',
  z: 'zcard',
  p: 'llen',
};

/** `@` stands for the hash tag, `#` for the command's position, and `LARGE` for a value that is not small. */
const PATTERNS: readonly (readonly [AccessKind, string])[] = [
  ['data', 'INCR @n'],
  ['data', 'GETSET @n #000'],
  ['data', "EVAL return(redis.call('INCR',KEYS[1])) 1 @n"],
  ['data', 'APPEND @v x'],
  ['data', 'APPEND @v LARGE'],
  ['data', 'HSET @h # x'],
  ['push', 'RPUSH @l #'],
  ['push', 'LPUSH @l #'],
  ['push', 'ZADD @z # #'],
  ['pop', 'LPOP @p'],
  ['read', 'GET @n'],
  ['read', 'HLEN @h'],
  ['read', 'LRANGE @l 0 -1'],
];
/** This script names two keys, so it is a barrier. */
const BARRIER = ['data', "EVAL return(redis.call('INCR',KEYS[1])) 2 @n @h"] as const;

interface Sent {
  readonly kind: AccessKind;
  readonly key: string;
  readonly words: readonly string[];
}

const somePipeline = fc
  .tuple(fc.shuffledSubarray([...PATTERNS, BARRIER], { minLength: 2 }), fc.subarray(TAGS, { minLength: 1 }))
  .chain(([patterns, tags]) =>
    fc.array(fc.tuple(fc.constantFrom(...patterns), fc.constantFrom(...tags)), {
      minLength: 2,
      maxLength: MAX_COMMANDS,
      size: 'max',
    }),
  );

function commandsOf(pipeline: readonly (readonly [readonly [AccessKind, string], string])[]): readonly Sent[] {
  return pipeline.map(([[kind, pattern], tag], i) => {
    const line = pattern.replaceAll('@', `{${tag}}`).replaceAll('#', `${i + 1}`);
    const words = line.replace('LARGE', 'x'.repeat(SMALL_WRITE_BYTES + 1)).split(' ');
    return { kind, key: words.find((word) => word.startsWith('{')) ?? '', words };
  });
}

function newStore(): CommandFixture {
  const store = new CommandFixture();
  for (const tag of TAGS) store.line(`rpush {${tag}}p${' x'.repeat(MAX_COMMANDS)}`);
  return store;
}

const stateOf = (store: CommandFixture, key: string): string => store.line(`${PROBES[key.at(-1) ?? '']} ${key}`);
const laneOf = (key: string | Uint8Array, lanes: number): number =>
  lanes === 1 ? 0 : partitionNumber(slotOf(Buffer.from(key)), lanes);

/** Returns each command's reply, and the state of its key afterwards. */
async function runSequentially(commands: readonly Sent[]): Promise<{ replies: string[]; states: string[] }> {
  const store = newStore();
  const port = await FakeRedisPort.open((each) => Promise.resolve(store.cache.answer(each)));
  const result = { replies: [] as string[], states: [] as string[] };
  try {
    const client = await port.connect();
    for (const { key, words } of commands) {
      result.replies.push(await client.ask(...words));
      result.states.push(stateOf(store, key));
    }
  } finally {
    await port.close();
  }
  return result;
}

interface InFlight {
  readonly request: KvRequest;
  readonly onPlaced: (() => void) | undefined;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
}

/** Executes and answers requests in random order, except that no write overtakes a small one in its lane. */
class ReorderingPlane {
  readonly store = newStore();
  /** The share of requests that fail without any effect. */
  failureRate = 0;
  private readonly lanes: number;
  private readonly prng: Prng;
  private readonly inFlight: InFlight[] = [];
  private readonly answers: (() => void)[] = [];

  constructor(lanes: number, prng: Prng) {
    this.lanes = lanes;
    this.prng = prng;
  }

  readonly execute: Execute = (kvRequest, _timeoutMs, _forwarded, onPlaced) =>
    new Promise((resolve, reject) => void this.inFlight.push({ request: kvRequest, onPlaced, resolve, reject }));

  /** Executes one request or delivers one answer. Returns false if there is neither. */
  step(): boolean {
    const { inFlight, answers, prng } = this;
    const ready = inFlight.filter((each, i) =>
      inFlight.slice(0, i).every((earlier) => !this.mustFollow(each.request, earlier.request)),
    );
    if (ready.length + answers.length === 0) return false;
    const choice = prng.below(ready.length + answers.length);
    const chosen = ready[choice];
    if (chosen === undefined) answers.splice(choice - ready.length, 1)[0]?.();
    else this.run(chosen);
    return true;
  }

  private run(chosen: InFlight): void {
    this.inFlight.splice(this.inFlight.indexOf(chosen), 1);
    if (this.prng.below(100) < 100 * this.failureRate) {
      const code = this.prng.below(2) === 0 ? 'OUTCOME_UNKNOWN' : 'NOT_ALLOWED';
      return chosen.reject(new DcacheError(code, 'an injected failure'));
    }
    let reply: KvReply;
    try {
      reply = this.store.cache.answer(chosen.request);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      return chosen.reject(error);
    }
    // Only a primary on the same node reports that a write is ordered.
    const isLocal = this.lanes > 1 && this.laneOf(chosen.request) === 0;
    if (isLocal && isWrite(chosen.request) && reply.type !== 'rejected') chosen.onPlaced?.();
    this.answers.push(() => chosen.resolve(reply));
  }

  private mustFollow(later: KvRequest, earlier: KvRequest): boolean {
    if (!isWrite(later) || !isWrite(earlier) || this.laneOf(later) !== this.laneOf(earlier)) return false;
    // What does not fit a forwarding link takes another connection.
    if (!isSmall(later) || !isSmall(earlier)) return false;
    // In raft mode a program may wait for its keys.
    return requestBytes(earlier) <= SMALL_WRITE_BYTES && !(this.lanes === 1 && isScripted(earlier));
  }

  private laneOf(kvRequest: KvRequest): number {
    return 'key' in kvRequest ? laneOf(kvRequest.key, this.lanes) : 0;
  }
}

/** Sends the commands in random bursts, calls `onStep` after each step of the plane, and returns the replies. */
async function runPipelined(
  commands: readonly Sent[],
  { lanes, seed, failureRate = 0 }: { lanes: number; seed: number; failureRate?: number },
  onStep: (store: CommandFixture) => void,
): Promise<readonly string[]> {
  const prng = new Prng(seed);
  const plane = new ReorderingPlane(lanes, prng);
  plane.failureRate = failureRate;
  const port = await FakeRedisPort.open(plane.execute);
  if (lanes > 1) port.cache.setTopology(eccTopology(['n1'], lanes, Array<string>(lanes).fill('n1'), 1));
  const replies: string[] = [];
  try {
    const client = await port.connect();
    const reading = (async () => {
      while (replies.length < commands.length) replies.push(await client.reply());
    })();
    // The replies of a stuck connection are missed below.
    reading.catch(() => undefined);
    const unsent = commands.map(({ words }) => request(...words));
    let lastStepMs = performance.now();
    while (replies.length < commands.length && performance.now() - lastStepMs < MAX_IDLE_MS) {
      if (unsent.length > 0 && prng.below(3) === 0) client.send(Buffer.concat(unsent.splice(0, 1 + prng.below(16))));
      await nextIteration();
      if (prng.below(3) === 0 || !plane.step()) continue;
      lastStepMs = performance.now();
      onStep(plane.store);
    }
  } finally {
    await port.close();
  }
  expect(replies.length, 'the number of replies').toBe(commands.length);
  return replies;
}

/** Checks that the writes which are visible in the store are closed under the required order. */
function checkOrder(store: CommandFixture, commands: readonly Sent[], states: readonly string[], lanes: number) {
  const lastVisible = new Map<string, number>();
  const missing: Sent[] = [];
  for (const [i, command] of commands.entries()) {
    const { key, kind } = command;
    if (kind === 'read') continue;
    if (!lastVisible.has(key)) {
      const state = stateOf(store, key);
      const last = commands.findIndex((each, at) => each.key === key && each.kind !== 'read' && states[at] === state);
      lastVisible.set(key, last);
    }
    if (i > (lastVisible.get(key) ?? -1)) {
      missing.push(command);
      continue;
    }
    const overtaken = missing.find(
      (earlier) => laneOf(earlier.key, lanes) === laneOf(key, lanes) || (kind === 'push' && earlier.kind === 'data'),
    );
    if (overtaken !== undefined) throw new Error(`command ${i} is visible before ${commands.indexOf(overtaken)}`);
  }
}

describe.each([
  ['raft mode', 1],
  ['ecc mode', 3],
])('in %s', (_, lanes) => {
  test('writes become visible in order, and the replies are those of sequential execution', async () => {
    await fc.assert(
      fc.asyncProperty(somePipeline, fc.noShrink(fc.nat()), async (pipeline, seed) => {
        const commands = commandsOf(pipeline);
        const { replies, states } = await runSequentially(commands);
        const check = (store: CommandFixture): void => checkOrder(store, commands, states, lanes);
        expect(await runPipelined(commands, { lanes, seed }, check)).toEqual(replies);
      }),
      { seed: SEED, numRuns: runs(300) },
    );
  });

  test('every command is answered although requests fail', async () => {
    await fc.assert(
      fc.asyncProperty(somePipeline, fc.noShrink(fc.nat()), async (pipeline, seed) => {
        await runPipelined(commandsOf(pipeline), { lanes, seed, failureRate: 0.2 }, () => undefined);
      }),
      { seed: SEED, numRuns: runs(100) },
    );
  });
});
