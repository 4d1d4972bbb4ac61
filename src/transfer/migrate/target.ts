/** Connects to the Redis port of any node of the cluster, and to another one when that node fails. */
import { type Connection, parseDuration } from '../../admin/connection.js';
import { credentialsOf } from '../../admin/credentials.js';
import { parseAddress } from '../../base/address.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { tlsOptions } from '../../net/security/client-dialer.js';
import { isClusterFailureText } from '../../redis/definition/error-replies.js';
import { reportSource, type ReportSource } from '../../admin/report-source.js';
import { Retries } from '../retries.js';
import { type RedisCall, RedisConnection } from '../redis-source/connection.js';
import { type Serial, serial } from './serial.js';

/** How long the cluster may be unavailable, which covers a failover. */
const MAX_WAIT_MS = 60_000;

/** Returns whether a reply reports a failure of the cluster, rather than a problem with the command. */
export function isTransient(reply: unknown): reply is Error {
  if (reply instanceof DcacheError) return reply.retryable;
  return reply instanceof Error && (isClusterFailureText(reply.message) || reply.message.startsWith('LOADING'));
}

export class Target {
  /** Concurrent users send everything from within this. */
  readonly exclusively: Serial = serial();
  private readonly flags: Connection;
  private readonly reports: ReportSource;
  private connection: RedisConnection | undefined;

  private constructor(flags: Connection) {
    this.flags = flags;
    this.reports = reportSource(flags);
  }

  static async open(flags: Connection): Promise<Target> {
    const target = new Target(flags);
    target.connection = await target.connect();
    return target;
  }

  /**
   * Sends commands at most once, and returns their replies. If the connection breaks, each reply is that error.
   * @throws DcacheError if the cluster is full or denies a command, since all later ones would fail too.
   */
  async send(redisCalls: readonly RedisCall[]): Promise<unknown[]> {
    // The node may have closed an idle connection (the setting `timeout`), or failed since the last call.
    if (this.connection?.isClosed === true) this.close();
    const connection = (this.connection ??= await retrying(() => this.connect()));
    let replies: unknown[];
    try {
      replies = await connection.sendAll(redisCalls);
    } catch (error) {
      if (!isTransient(error)) throw error;
      replies = redisCalls.map(() => error);
    }
    // The node may be cut off from the others.
    if (replies.some(isTransient)) this.close();
    for (const reply of replies) {
      if (!(reply instanceof Error)) continue;
      if (reply.message.startsWith('OOM')) throw new DcacheError('STORE_FULL', reply.message);
      if (/^NO(?:PERM|AUTH)/.test(reply.message)) throw new DcacheError('NOT_ALLOWED', reply.message);
    }
    return replies;
  }

  /** Works like `send` for idempotent commands, which are repeated until the cluster has answered them all. */
  ask(database: number, redisCalls: readonly RedisCall[]): Promise<unknown[]> {
    return retrying(async () => {
      const replies = await this.send([['select', database], ...redisCalls]);
      const failure = replies.find(isTransient);
      if (failure !== undefined) throw new DcacheError('UNREACHABLE', `dcache is unavailable: ${failure.message}`);
      return replies.slice(1);
    });
  }

  close(): void {
    this.connection?.close();
    this.connection = undefined;
  }

  private async connect(): Promise<RedisConnection> {
    const { nodes, clusterId } = await this.reports.fetch();
    let problem = 'it is closed on all running nodes';
    for (const { up, redisAddress } of nodes) {
      const address = up ? parseAddress(redisAddress) : undefined;
      if (address === undefined) continue;
      let connection: RedisConnection | undefined;
      try {
        connection = await this.dial(address.host, address.port);
        // A loopback address may lead to another server than the one that reported it.
        if ((await connection.info('server')).get('dcache_cluster') === clusterId) return connection;
        problem = `${redisAddress} does not identify itself as a node of this cluster`;
      } catch (error) {
        problem = asDcacheError(error).message;
      }
      connection?.close();
    }
    throw new DcacheError('UNREACHABLE', `this command needs the Redis port (--redis-listen) of a node: ${problem}`);
  }

  private dial(host: string, port: number): Promise<RedisConnection> {
    const { tls = false, user = '', password = '' } = credentialsOf(this.flags);
    return RedisConnection.open(
      { host, port, isTls: tls !== false, user, password, database: undefined },
      parseDuration('timeout', this.flags.timeout),
      { tls: typeof tls === 'object' ? tlsOptions(tls)() : {}, idleTimeoutMs: MAX_WAIT_MS / 2 },
    );
  }
}

/** Calls share no progress, because a new connection says nothing about whether its commands will succeed. */
function retrying<Result>(attempt: () => Promise<Result>): Promise<Result> {
  return new Retries(MAX_WAIT_MS, isTransient).run(attempt);
}
