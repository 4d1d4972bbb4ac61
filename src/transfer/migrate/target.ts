/**
 * Connects to the Redis ports of the cluster. Every node forwards what it does not own, so a connection that is meant for
 * a node that has failed goes to another one.
 */
import { type Connection, parseDuration } from '../../admin/connection.js';
import { credentialsOf } from '../../admin/credentials.js';
import { parseAddress } from '../../base/address.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { slotOf } from '../../base/slots.js';
import { evenSlotTable } from '../../core/cluster/map/slot-table.js';
import type { NodeReport } from '../../service/reports/cluster-report.js';
import { tlsOptions } from '../../net/security/client-dialer.js';
import { isClusterFailureText } from '../../redis/definition/error-replies.js';
import { reportSource, type ReportSource } from '../../admin/report-source.js';
import { Retries } from '../retries.js';
import { type RedisCall, RedisConnection } from '../redis-source/connection.js';
import { type Serial, serial } from './serial.js';

/** How long the cluster may be unavailable, which covers a failover. */
const MAX_WAIT_MS = 60_000;
export const ANY_NODE = '';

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
  /** By the ID of the node that each is meant for. */
  private readonly connections = new Map<string, RedisConnection>();
  /** The primary of each partition when the last connection was opened. There are none in raft mode. */
  private primaries: readonly string[] = [];
  private slots = evenSlotTable(1);

  private constructor(flags: Connection) {
    this.flags = flags;
    this.reports = reportSource(flags);
  }

  static async open(flags: Connection): Promise<Target> {
    const target = new Target(flags);
    target.connections.set(ANY_NODE, await target.connect(ANY_NODE));
    return target;
  }

  /** Returns the node that probably needs no forwarding for a key in the store's form. Only `send` changes the result. */
  nodeOf(key: Uint8Array): string {
    return this.primaries[this.slots.indexOf(slotOf(key))] ?? ANY_NODE;
  }

  /**
   * Sends commands at most once, and returns their replies. If the connection breaks, each reply is that error.
   * Calls for different nodes may overlap.
   * @throws DcacheError if the cluster is full or denies a command, since all later ones would fail too.
   */
  async send(redisCalls: readonly RedisCall[], nodeId = ANY_NODE): Promise<unknown[]> {
    // The node may have closed an idle connection (the setting `timeout`), or failed since the last call.
    if (this.connections.get(nodeId)?.isClosed === true) this.disconnect(nodeId);
    const connection = this.connections.get(nodeId) ?? (await retrying(() => this.connect(nodeId)));
    this.connections.set(nodeId, connection);
    let replies: unknown[];
    try {
      replies = await connection.sendAll(redisCalls);
    } catch (error) {
      if (!isTransient(error)) throw error;
      replies = redisCalls.map(() => error);
    }
    // The node may be cut off from the others.
    if (replies.some(isTransient)) this.disconnect(nodeId);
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
    for (const nodeId of this.connections.keys()) this.disconnect(nodeId);
  }

  private disconnect(nodeId: string): void {
    this.connections.get(nodeId)?.close();
    this.connections.delete(nodeId);
  }

  private async connect(preferred: string): Promise<RedisConnection> {
    const { nodes, clusterId, map } = await this.reports.fetch();
    const positions = map?.groups.flatMap((group) => group.positions) ?? [];
    this.primaries = positions.filter(({ role }) => role === 'data').map(({ primary }) => primary);
    this.slots = evenSlotTable(Math.max(1, this.primaries.length));
    const isPreferred = ({ nodeId }: NodeReport): boolean => nodeId === preferred;
    let problem = 'it is closed on all running nodes';
    for (const { up, redisAddress } of [...nodes.filter(isPreferred), ...nodes.filter((node) => !isPreferred(node))]) {
      const address = up ? parseAddress(redisAddress) : undefined;
      if (address === undefined) continue;
      let connection: RedisConnection | undefined;
      try {
        connection = await this.dial(address.host, address.port);
        // A loopback address may lead to another server than the one that reported it.
        if ((await connection.info('server')).get('dcache_cluster') === clusterId) {
          if (this.flags.isImport === true) await connection.sendOne(['client', 'IMPORT-SOURCE', 'ON']);
          return connection;
        }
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
