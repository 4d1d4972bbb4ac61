/**
 * A simulated client of the plain Redis port. It keeps one connection, takes a random node for the next one, and never
 * resends a command.
 */
import type { Socket } from 'node:net';
import type { Prng } from '../../../src/base/prng.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { endOfReply } from '../../support/redis-socket.js';
import type { SimNode } from '../node.js';
import { SimThread } from '../thread.js';
import type { World } from '../world.js';
import { connect } from './sim-socket.js';

/** The reply to a command whose connection ended first. It reads like the node's own. */
export const NO_REPLY = '-ERR outcome unknown: the connection has ended\r\n';

/** The last checks send long pipelines, which a slow cluster must be allowed to finish. */
const HEALED_TIMEOUT_MS = 30_000;

/** In RESP3 this confirmation is a push message. */
const SUBSCRIBED = '>3\r\n$10\r\npsubscribe\r\n';

export type Outcome = 'done' | 'not-done' | 'unknown';

/** An error about the command itself, such as WRONGTYPE, counts as done. */
export function outcomeOf(reply: string): Outcome {
  if (reply.startsWith('-ERR outcome unknown')) return 'unknown';
  if (/^-ERR .*internal error, (and )?nothing was changed/.test(reply)) return 'not-done';
  return /^-(TRYAGAIN|CLUSTERDOWN|LOADING|OOM|NOREPLICAS|ERR group \d+ has lost|ERR \S+ cannot write to its disk) /.test(
    reply,
  )
    ? 'not-done'
    : 'done';
}

/** Splits the reply of an array. */
export function itemsOf(array: string): readonly string[] {
  const bytes = Buffer.from(array, 'latin1');
  const items: string[] = [];
  for (let at = array.indexOf('\n') + 1; at < array.length; at += items.at(-1)?.length ?? 0)
    items.push(array.slice(at, endOfReply(bytes, at)));
  return items;
}

export interface RedisClientOptions {
  /** The host in the simulated network. */
  readonly host: string;
  /** The client drops its connection if a pipeline takes longer. */
  readonly timeoutMs: number;
  /** By default each connection goes to a random node. */
  readonly node?: SimNode;
  /** Receives the push messages of RESP3. */
  readonly onPush?: (message: string) => void;
  readonly onClosed?: () => void;
}

export class SimRedisClient {
  private readonly world: World;
  private readonly prng: Prng;
  private readonly options: RedisClientOptions;
  private readonly thread: SimThread;
  private socket: Socket | undefined;
  private awaited: ((reply: string) => void)[] = [];

  constructor(world: World, prng: Prng, options: RedisClientOptions) {
    this.world = world;
    this.prng = prng;
    this.options = options;
    this.thread = new SimThread(world.time, { clockRate: 1, onDefect: (error) => world.onDefect(options.host, error) });
  }

  get isConnected(): boolean {
    return this.socket !== undefined;
  }

  /** Sends the commands in one write, and resolves with their replies in Latin-1. A subscription names one pattern. */
  async send(pipeline: readonly Words[]): Promise<string[]> {
    const { trace, time, healedAtMs } = this.world;
    const { host, timeoutMs } = this.options;
    const socket = (this.socket ??= this.open());
    const replies = pipeline.map(() => new Promise<string>((resolve) => this.awaited.push(resolve)));
    const bulk = (word: string): string => `$${word.length}\r\n${word}\r\n`;
    socket.write(pipeline.map((words) => `*${words.length}\r\n${words.map(bulk).join('')}`).join(''), 'latin1');
    const cancel = this.thread.after(time.nowMs < healedAtMs ? timeoutMs : HEALED_TIMEOUT_MS, () => this.close(socket));
    const all = await Promise.all(replies);
    cancel();
    for (const [i, reply] of all.entries()) {
      const command = pipeline[i]?.map((word) => word.slice(0, 24)).join(' ');
      trace.record(time.nowMs, host, 'redis', command, JSON.stringify(reply.slice(0, 60)));
    }
    return all;
  }

  async ask(...words: Words): Promise<string> {
    return (await this.send([words]))[0] ?? NO_REPLY;
  }

  close(socket = this.socket): void {
    if (socket === undefined || socket !== this.socket) return;
    this.socket = undefined;
    socket.destroy();
    for (const resolve of this.awaited.splice(0)) resolve(NO_REPLY);
    this.options.onClosed?.();
  }

  private open(): Socket {
    const { world, options } = this;
    const running = world.nodes.filter(({ proc }) => proc !== undefined);
    const node = options.node ?? (running.length > 0 ? this.prng.pick(running) : undefined);
    const socket = connect(world.sockets, { host: options.host, thread: this.thread }, node?.proc?.redisPort.clients);
    let input: Buffer = Buffer.alloc(0);
    socket.on('data', (bytes) => {
      input = input.length === 0 ? bytes : Buffer.concat([input, bytes]);
      for (let end; socket === this.socket && (end = endOfReply(input, 0)) !== undefined; input = input.subarray(end))
        this.onReply(input.toString('latin1', 0, end));
    });
    for (const event of ['error', 'end']) socket.on(event, () => this.close(socket));
    return socket;
  }

  private onReply(reply: string): void {
    const isMessage = reply.startsWith('>') && !reply.startsWith(SUBSCRIBED);
    const take = isMessage ? this.options.onPush : this.awaited.shift();
    if (take === undefined)
      this.world.invariants.fail('each reply has its command', JSON.stringify(reply.slice(0, 80)));
    else take(reply);
  }
}
