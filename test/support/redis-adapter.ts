/**
 * A Redis client that records the outcome of each request. Client libraries silently resend a write when its connection
 * closes. This client never does, and it distinguishes a request that was not sent from one that may have been applied.
 */
import { assertNever } from '../../src/base/assert.js';
import { DcacheError } from '../../src/base/errors.js';
import { LIMITS } from '../../src/base/limits.js';
import { slotOf } from '../../src/base/slots.js';
import type { CallOptions } from '../../src/client/options.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import type { ProtocolClient } from './recorded-requests.js';
import { errorOfReply } from './redis-errors.js';
import { RedisPipeline } from './redis-pipeline.js';
import { abbreviate, expand, isSized } from './sized-values.js';

/** The maximum number of redirections per request. */
const MAX_REDIRECTIONS = 5;
const NOT_AN_INTEGER = /^ERR (value is not an integer|increment or decrement would overflow)/;

export class RedisAdapter implements ProtocolClient {
  private readonly addresses: readonly string[];
  private readonly connections = new Map<string, Promise<RedisPipeline>>();
  /** The connections on which a request timed out, and which still carry others. */
  private readonly left: RedisPipeline[] = [];
  /** The slot owners that MOVED replies have named. */
  private readonly owners = new Map<number, string>();
  /** The node for requests whose owner is unknown. */
  private nextNode = 0;
  private deletes = 0;

  /** @param addresses host:port, all of one kind of port. The next one is used when one does not reply. */
  constructor(addresses: readonly string[]) {
    this.addresses = addresses;
  }

  async ask(key: string, input: KvInput, { timeoutMs }: CallOptions = {}): Promise<KvResult> {
    const send = (...words: string[]): Promise<string | null> =>
      this.send(key, words, performance.now() + (timeoutMs ?? LIMITS.defaultRequestTimeoutMs));
    switch (input.type) {
      case 'get': {
        const value = await send('GET', key);
        return { type: 'get', value: value === null ? null : abbreviate(value) };
      }
      case 'inspect':
        return { type: 'inspect', found: (await send('EXISTS', key)) === '1' };
      case 'set':
        return set(key, input, send);
      case 'delete':
        if (input.condition !== undefined) throw new TypeError('Redis deletes without conditions');
        return remove(key, this.deletes++ % 2 === 0, send);
      case 'incr':
        try {
          return { type: 'incr', value: await send('INCRBY', key, input.delta) };
        } catch (error) {
          if (error instanceof DcacheError && NOT_AN_INTEGER.test(error.message)) return { type: 'incr', value: null };
          throw error;
        }
      case 'append':
        return { type: 'append', length: Number(await send('APPEND', key, input.value)) };
      case 'lose':
        throw new TypeError('no client requests a loss');
      default:
        return assertNever(input, 'kv operation');
    }
  }

  async close(): Promise<void> {
    const opened = await Promise.allSettled(this.connections.values());
    for (const connection of opened) if (connection.status === 'fulfilled') connection.value.close();
    for (const connection of this.left) connection.close();
  }

  /** Follows redirections: a request that was sent elsewhere is not done. */
  private async send(key: string, words: readonly string[], deadlineMs: number): Promise<string | null> {
    const slot = slotOf(Buffer.from(key));
    for (let i = 0; i <= MAX_REDIRECTIONS; i++) {
      const address = this.owners.get(slot) ?? this.addresses[this.nextNode % this.addresses.length] ?? '';
      const reply = await this.sendTo(address, slot, words, deadlineMs);
      if (!reply.startsWith('-')) return valueOf(reply);
      const [first, , owner] = reply.trimEnd().split(' ');
      if (first !== '-MOVED' || owner === undefined) throw errorOfReply(reply.slice(1).trimEnd());
      this.owners.set(slot, owner);
    }
    throw new DcacheError('WRONG_NODE', `sent from node to node more than ${MAX_REDIRECTIONS} times`);
  }

  private async sendTo(address: string, slot: number, words: readonly string[], deadlineMs: number): Promise<string> {
    const opening = this.connections.get(address) ?? RedisPipeline.open(address);
    this.connections.set(address, opening);
    let connection: RedisPipeline | undefined;
    try {
      connection = await opening;
      return await connection.ask(words, deadlineMs);
    } catch (error) {
      if (this.owners.get(slot) === address) this.owners.delete(slot);
      // The next request tries another node, or reconnects to this one.
      if (this.connections.get(address) === opening) {
        this.connections.delete(address);
        this.nextNode++;
        connection?.leave();
        if (connection !== undefined) this.left.push(connection);
      }
      throw error;
    }
  }
}

type Send = (...words: string[]) => Promise<string | null>;

async function set(
  key: string,
  { value, condition }: Extract<KvInput, { type: 'set' }>,
  send: Send,
): Promise<KvResult> {
  if (condition?.type === 'version') throw new TypeError('Redis has no versions');
  const option = condition === undefined ? [] : [condition.type === 'absent' ? 'NX' : 'XX'];
  // The reply contains the previous value, which would be as large as a sized value.
  if (isSized(value)) return { type: 'set', applied: (await send('SET', key, expand(value), ...option)) !== null };
  const reply = await send('SET', key, value, ...option, 'GET');
  const old = reply === null ? null : abbreviate(reply);
  const applied = condition === undefined || (condition.type === 'absent') === (old === null);
  return { type: 'set', applied, old };
}

async function remove(key: string, returnsValue: boolean, send: Send): Promise<KvResult> {
  if (!returnsValue) return { type: 'delete', deleted: (await send('DEL', key)) === '1' };
  const value = await send('GETDEL', key);
  return { type: 'delete', deleted: value !== null, old: value === null ? null : abbreviate(value) };
}

/** Converts a reply that is not an error. */
function valueOf(reply: string): string | null {
  if (!reply.startsWith('$')) return reply.slice(1, -2);
  return reply.startsWith('$-1') ? null : reply.slice(reply.indexOf('\r\n') + 2, -2);
}
