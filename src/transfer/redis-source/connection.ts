/** Wraps one pipelined connection to a server of the Redis protocol. No reply is lost and no command is sent twice. */
import type { ConnectionOptions } from 'node:tls';
import type { Redis } from 'ioredis';
import { isIP } from 'node:net';
import { nameOf, type RedisAddress } from './address.js';
import { connectionProblem, replyProblem } from './problems.js';

/** An ioredis method name and its arguments. Methods whose names end in Buffer return bytes. */
export type RedisCall = readonly [method: string, ...args: (string | number | Buffer | readonly Buffer[])[]];

interface OpenOptions {
  readonly tls?: ConnectionOptions;
  /** The least time for which the server may be silent while a reply is due. */
  readonly idleTimeoutMs?: number;
}

/** Matches the error of a server that requires no password, in which case a supplied password is harmless. */
export const NO_PASSWORD_ERROR = /no password is set|without any password configured/;

export class RedisConnection {
  /** The server's host:port, for messages. */
  readonly name: string;
  private readonly redis: Redis;
  /** The error that closed the connection, if known. Pending commands only learn that it closed. */
  private failure: Error | undefined;
  private database = 0;

  private constructor(name: string, redis: Redis) {
    this.name = name;
    this.redis = redis;
    redis.on('error', (error: Error) => (this.failure ??= error));
    // ioredis cancels this timer only when data arrives, so after a broken connection it would delay the exit.
    redis.on('close', () => clearTimeout(redis['socketTimeoutTimer'] as NodeJS.Timeout | undefined));
  }

  /**
   * Connects, authenticates and selects the address's database.
   * @param timeoutMs The timeout for connecting, and for silence while a reply is due.
   */
  static async open(address: RedisAddress, timeoutMs: number, options: OpenOptions = {}): Promise<RedisConnection> {
    const { host, port, isTls, user, password, database } = address;
    const { Redis } = await import('ioredis');
    const redis = new Redis({
      host,
      port,
      ...(isTls ? { tls: { ...(isIP(host) === 0 && { servername: host }), ...options.tls } } : {}),
      connectTimeout: timeoutMs,
      socketTimeout: Math.max(timeoutMs, options.idleTimeoutMs ?? 0),
      lazyConnect: true,
      // This module handles the login, because ioredis would print errors or continue with another database.
      enableReadyCheck: false,
      disableClientInfo: true,
      retryStrategy: null,
    });
    const connection = new RedisConnection(nameOf(address), redis);
    try {
      await redis.connect().catch((error: Error) => connection.fail(error));
      if (password !== '') await connection.logIn(user === '' ? [password] : [user, password]);
      await connection.select(database ?? 0);
    } catch (error) {
      connection.close();
      throw error;
    }
    return connection;
  }

  get isClosed(): boolean {
    return this.redis.status !== 'ready';
  }

  /** Returns the replies in request order, with an Error for each error reply. Rejects if the connection closes. */
  async sendAll(redisCalls: readonly RedisCall[]): Promise<unknown[]> {
    if (redisCalls.length === 0) return [];
    const results = (await this.redis.pipeline(redisCalls.map((redisCall) => [...redisCall])).exec()) ?? [];
    return results.map(([error, reply]) => {
      if (error !== null && error.name !== 'ReplyError') this.fail(error);
      return error ?? reply;
    });
  }

  /** Sends one request. An error reply also rejects, with a readable explanation. */
  async sendOne(redisCall: RedisCall): Promise<unknown> {
    const [reply] = await this.sendAll([redisCall]);
    if (reply instanceof Error) throw replyProblem(this.name, reply);
    return reply;
  }

  /** Selects a database unless it is selected, which needs no permission. Returns the server's refusal, if any. */
  async trySelect(database: number): Promise<Error | undefined> {
    const [reply] = database === this.database ? [] : await this.sendAll([['select', database]]);
    if (reply instanceof Error) return reply;
    this.database = database;
    return undefined;
  }

  async select(database: number): Promise<void> {
    const refusal = await this.trySelect(database);
    if (refusal !== undefined) throw replyProblem(this.name, refusal);
  }

  /** Returns the fields of a section of INFO, or none if the server denies it. */
  async info(section: string): Promise<ReadonlyMap<string, string>> {
    const [text] = await this.sendAll([['info', section]]);
    const lines = typeof text === 'string' ? [...text.matchAll(/^([^#:\s]+):([^\r\n]*)/gm)] : [];
    return new Map(lines.map(([, name = '', value = '']) => [name, value]));
  }

  close(): void {
    // ioredis would wait two seconds for a closed socket to close.
    if (this.redis.status !== 'end') this.redis.disconnect();
  }

  private async logIn(credentials: readonly string[]): Promise<void> {
    const [reply] = await this.sendAll([['auth', ...credentials]]);
    if (reply instanceof Error && !NO_PASSWORD_ERROR.test(reply.message)) {
      // The original error is dropped, because its fields contain the password.
      throw replyProblem(this.name, new Error(reply.message));
    }
  }

  private fail(error: Error): never {
    throw connectionProblem(this.name, this.failure ?? error);
  }
}
