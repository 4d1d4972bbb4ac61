/**
 * Runs every scenario at every node, and library clients beside them, and records each round trip. No request is sent
 * twice. After a failure the state of a client's keys is unknown, so it begins a new session with new keys.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { inspect, isDeepStrictEqual } from 'node:util';
import { asDcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import type { SpawnedCluster } from '../../../src/bench/cluster/spawned-cluster.js';
import { DcacheClient } from '../../../src/client/client.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { RedisSocket, request } from '../../support/redis-socket.js';
import type { FloodFault } from '../faults.js';
import type { Timeline } from '../timeline.js';
import { FLOOD_CLIENTS, FLOODS, type LooseCall } from './floods.js';
import type { Exchange, Problem } from './judge.js';
import type { Memory } from './memory.js';
import { document, largeValue, runKeysOf, type Scenario, SCENARIOS, type Session } from './scenarios.js';

const RECONNECT_MS = 500;
/** A request hangs if it takes this long, which is several times the longest fault. */
const HANG_MS = 60_000;
const LIBRARY_THINK_MS = 400;
/** One in this many steps of a library client has a reply of 1 MiB. */
const LARGE_EVERY = 50;
/** One in this many steps has an `mset`. */
const MSET_EVERY = 5;

export interface ClientsDeps {
  readonly cluster: SpawnedCluster;
  readonly timeline: Timeline;
  readonly memory: Memory;
  readonly prng: Prng;
}

type Identity = Pick<Exchange, 'client' | 'node'>;

/** Ends a session whose problem has been recorded. */
class SessionFailed extends Error {}

export class Clients {
  /** The round trips that have not been judged yet. */
  readonly exchanges: Exchange[] = [];
  private readonly deps: ClientsDeps;
  private readonly lanes: Promise<PromiseSettledResult<void>[]>;
  private isStopped = false;

  constructor(deps: ClientsDeps) {
    this.deps = deps;
    this.lanes = Promise.allSettled(
      deps.cluster.nodeIds.flatMap((node, index) => [
        ...Object.entries(SCENARIOS).map(([client, scenario]) => this.runRedis({ client, node }, index, scenario)),
        this.runLibrary(index),
      ]),
    );
  }

  /** Waits for the steps in progress. */
  async stop(): Promise<void> {
    this.isStopped = true;
    for (const lane of await this.lanes) if (lane.status === 'rejected') throw lane.reason;
  }

  /** Resolves after the last reply. A client of the flood ends at its first problem. */
  async flood({ entry, command, ms }: FloodFault): Promise<void> {
    const { redisEndpoints, nodeIds } = this.deps.cluster;
    const { setUp, pipeline } = FLOODS[command];
    const run = async (calls: readonly LooseCall[], bytes: Buffer, untilMs: number): Promise<boolean> => {
      const connection = new Connection(redisEndpoints[nodeIds.indexOf(entry)] ?? '');
      try {
        do await this.record({ client: 'flood', node: entry }, () => connection.send(calls, bytes));
        while (performance.now() < untilMs);
        return true;
      } catch (error) {
        if (!(error instanceof SessionFailed)) throw error;
        return false;
      } finally {
        connection.close();
      }
    };
    if (setUp.length > 0 && !(await run(setUp, encode(setUp), 0))) return;
    // The pipeline is encoded once, because this process also relays the nodes' heartbeats.
    const [bytes, untilMs] = [encode(pipeline), performance.now() + ms];
    await Promise.all(Array.from({ length: FLOOD_CLIENTS }, () => run(pipeline, bytes, untilMs)));
  }

  private async runRedis(who: Identity, index: number, { thinkMs, step }: Scenario): Promise<void> {
    const address = this.deps.cluster.redisEndpoints[index] ?? '';
    await this.runSessions(who, index, async (keys, abandoned) => {
      const [first, second] = [new Connection(address), new Connection(address)];
      // A session's failure also breaks its other connection, which is no second problem.
      const ended = new AbortController();
      const sender =
        (connection: Connection): Session['send'] =>
        (...calls) =>
          this.record(who, () => connection.send(calls), ended.signal);
      const session = { keys, database: 1 + index, send: sender(first), sendOther: sender(second) };
      try {
        for (const old of [...abandoned]) {
          await session.send([['EVAL', `redis.call('DEL', unpack(KEYS))`, old.length, ...old], null]);
          abandoned.shift();
        }
        abandoned.push(keys);
        await this.repeat(thinkMs, (n) => step(session, n));
      } finally {
        ended.abort();
        first.close();
        second.close();
      }
    });
  }

  private async runLibrary(index: number): Promise<void> {
    const { cluster, memory } = this.deps;
    const endpoints = [...cluster.endpoints.slice(index), ...cluster.endpoints.slice(0, index)];
    const client = new DcacheClient({ endpoints, timeoutMs: HANG_MS });
    const who = { client: 'library', node: undefined };
    const call = (text: string, send: () => Promise<unknown>, expected: unknown): Promise<void> =>
      this.record(who, () => checkCall(text, send, expected));
    await this.runSessions(who, index, async (keys, abandoned) => {
      const [counter, key] = keys;
      if (abandoned.length > 0) await call('mdel', async () => void (await client.mdel(abandoned.flat())), undefined);
      abandoned.splice(0, Infinity, keys);
      await this.repeat(LIBRARY_THINK_MS, async (n) => {
        const value = n % LARGE_EVERY === 0 ? largeValue(n) : document(n);
        await call(`increment ${counter}`, () => client.increment(counter), BigInt(n));
        await call(`append ${key}`, () => client.append(key, value), value.length);
        await call(`getAndDelete ${key}`, () => client.getAndDelete(key), value);
        await call(`get ${counter}`, () => client.get(counter), `${n}`);
        if (n % 2 === 0) await call('set ballast', () => memory.rewriteBallast(client), undefined);
        if (n % MSET_EVERY !== 0) return;
        const many = runKeysOf(key);
        await call(
          `mset ${key}:*`,
          async () => void (await client.mset(many.map((each) => [each, `${n}`]))),
          undefined,
        );
        await call(`mget ${key}:*`, async () => [...new Set(await client.mget(many))].join(), `${n}`);
      });
    }).finally(() => client.close());
  }

  /** @param run Gets new keys, and maintains the list of earlier keys that it has yet to delete. */
  private async runSessions(
    { client, node }: Identity,
    index: number,
    run: (keys: Session['keys'], abandoned: Session['keys'][]) => Promise<void>,
  ): Promise<void> {
    const abandoned: Session['keys'][] = [];
    for (let number = 1; !this.isStopped; await pause(RECONNECT_MS)) {
      const nowMs = performance.now();
      if (node !== undefined && this.deps.timeline.isImpaired(node, { fromMs: nowMs, untilMs: nowMs })) continue;
      const prefix = `${client}:${index + 1}:${number++}`;
      try {
        await run([`${prefix}:a`, `${prefix}:b`, `${prefix}:c`, `${prefix}:d`], abandoned);
      } catch (error) {
        if (!(error instanceof SessionFailed)) throw error;
      }
    }
  }

  private async repeat(thinkMs: number, step: (n: number) => Promise<void>): Promise<void> {
    for (let n = 1; ; n++) {
      const dueMs = performance.now() + this.deps.prng.below(n === 1 ? thinkMs : 2 * thinkMs);
      while (!this.isStopped && performance.now() < dueMs)
        await pause(Math.min(RECONNECT_MS, Math.max(1, dueMs - performance.now())));
      if (this.isStopped) return;
      await step(n);
    }
  }

  private async record(who: Identity, send: () => Promise<Problem | undefined>, ended?: AbortSignal): Promise<void> {
    ended?.throwIfAborted();
    const fromMs = performance.now();
    const problem = await send();
    ended?.throwIfAborted();
    this.exchanges.push({ ...who, fromMs, untilMs: performance.now(), problem });
    if (problem !== undefined) throw new SessionFailed();
  }
}

/** A Redis connection that is opened by its first request, and never again. */
class Connection {
  private readonly address: string;
  private socket: RedisSocket | undefined;
  private askedAtMs: number | undefined;
  private isClosed = false;

  constructor(address: string) {
    this.address = address;
  }

  /** Sends a pipeline, and returns its first problem. */
  async send(calls: readonly LooseCall[], bytes = encode(calls)): Promise<Problem | undefined> {
    const sentAtMs = performance.now();
    let at = 0;
    const problem = (type: Problem['type'], reply: string): Problem => {
      const [command, expected] = calls[at] ?? [];
      const pipeline = calls.map(([[name]]) => name).join(' ');
      return { type, reply, request: `${show(command)}, number ${at + 1} of ${pipeline}`, expected: show(expected) };
    };
    const timer = setTimeout(() => this.close(), HANG_MS);
    try {
      this.socket ??= await RedisSocket.open(this.address);
      if (this.isClosed) this.socket.close();
      this.socket.send(bytes);
      for (const [, expected] of calls) {
        const reply = decodeReply(await this.socket.reply());
        const error = scalarsOf(reply).find((scalar) => typeof scalar === 'string' && /^-[A-Z]/.test(scalar));
        if (error !== undefined) return problem('error', String(error));
        const isRight = typeof expected === 'function' ? expected(reply) : isDeepStrictEqual(reply, expected);
        if (!isRight) return problem('wrong reply', show(reply));
        this.askedAtMs = sentAtMs;
        at++;
      }
      return undefined;
    } catch (error) {
      return this.isClosed
        ? problem('hang', 'none')
        : { ...problem('disconnect', show(String(error))), askedAtMs: this.askedAtMs };
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.isClosed = true;
    this.socket?.close();
  }
}

function encode(calls: readonly LooseCall[]): Buffer {
  return Buffer.concat(calls.map(([command]) => request(...command.map(String))));
}

async function checkCall(text: string, send: () => Promise<unknown>, expected: unknown): Promise<Problem | undefined> {
  const problem = (type: Problem['type'], reply: string): Problem => ({
    type,
    reply,
    request: text,
    expected: show(expected),
  });
  let timer: NodeJS.Timeout | undefined;
  const hang = new Promise<Problem>((resolve) => {
    timer = setTimeout(() => resolve(problem('hang', 'none')), HANG_MS);
  });
  const answer = send().then(
    (reply) => (reply === expected ? undefined : problem('wrong reply', show(reply))),
    (error: unknown) => {
      const { code, message } = asDcacheError(error);
      return problem('error', `${code} ${message}`);
    },
  );
  return Promise.race([hang, answer]).finally(() => clearTimeout(timer));
}

function show(value: unknown): string {
  return inspect(value, { maxStringLength: 60, maxArrayLength: 9, breakLength: Infinity, compact: true });
}
