/** Serves a node's Redis port, whose clients see the whole cluster as one Redis server. */
import { createServer, type Server, type Socket } from 'node:net';
import { formatAddress, parseAddress, unmapped } from '../../base/address.js';
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import { eventLoopScheduler, clientWork } from '../../base/scheduling/scheduler.js';
import { WorkSequence } from '../../base/scheduling/work-queue.js';
import { AcceptedSockets } from '../../net/link/accepted-sockets.js';
import { listenOn } from '../../net/link/listen.js';
import { OPEN_PORT, type PortGuard } from '../../net/security/port-guard.js';
import { AuthContext, type Identity } from '../../service/access.js';
import type { Connected } from '../../service/reports/activity/connected-clients.js';
import { CommandStats } from '../client/command-stats.js';
import type { RedisClient, RedisNode } from '../client/redis-client.js';
import { untilWritesEnd } from '../client/running-writes.js';
import { COMMANDS } from '../commands/command-table.js';
import type { Command } from '../definition/command.js';
import { ReplyBuffer } from '../resp/reply-buffer.js';
import type { ConnectionOutput, OutputOwner } from './connection-output.js';
import { closeIdleConnections } from './idle-timeout.js';
import { RedisConnection, type SharedConnectionState } from './redis-connection.js';

/** The longest time that a reply waits for the others of its batch. */
const MAX_REPLY_DELAY_MS = 10;
/** This many connections are flushed whatever the budget, so that ordinary replies need no turn. */
const IMMEDIATE_FLUSHES = 64;

const PROTOCOLS = { standalone: 'Redis', cluster: 'Redis Cluster', sentinel: 'Sentinel' } as const;

export interface RedisServerOptions {
  /** The flag that sets the port, for error messages. */
  readonly flag?: string;
  /** The command table. Defaults to that of the data ports. */
  readonly commands?: ReadonlyMap<string, Command>;
}

export class RedisServer {
  private readonly flag: string;
  private readonly server: Server;
  private readonly sockets = new AcceptedSockets();
  private readonly node: RedisNode;
  private readonly logger: Logger;
  private readonly connections = new Set<RedisConnection>();
  private readonly clients = new Set<RedisClient>();
  private readonly departed = new Set<RedisClient>();
  private readonly shared: SharedConnectionState;
  private readonly flushes = new WorkSequence(clientWork, 'replies');
  private dueForFlush: OutputOwner[] = [];
  private scheduledForFlush: ConnectionOutput[] = [];
  private readonly stats: CommandStats;
  private stopIdleTimeout: (() => void) | undefined;
  private onEmpty: (() => void) | undefined;

  constructor(node: RedisNode, logger: Logger, guard: PortGuard = OPEN_PORT, options: RedisServerOptions = {}) {
    this.flag = options.flag ?? '--redis-listen';
    this.node = node;
    this.stats = new CommandStats(node.service.activity.metrics);
    this.logger = logger;
    this.shared = {
      commands: options.commands ?? COMMANDS,
      output: new ReplyBuffer(node.service.memory.buffers),
      inProgress: 0,
      flushLater: (connection) => this.flushLater(connection),
      scheduleFlush: (output) => this.scheduleFlush(output),
      onClosed: (connection) => this.onClosed(connection),
    };
    const accept = guard.watch((socket, identity) => this.onConnection(socket, identity));
    this.server = createServer({ allowHalfOpen: true }, accept);
    this.sockets.watch(this.server);
  }

  get connected(): readonly Connected[] {
    const protocol = PROTOCOLS[this.node.serverMode];
    return [...this.clients].map(({ authContext: { from, user }, isSubscribed }) => {
      return { from, protocol, user: user?.name ?? '', listening: Number(isSubscribed) };
    });
  }

  /** Starts listening and resolves with the port. Rejects with PORT_IN_USE or CONFIG_INVALID. */
  async listen(address: string): Promise<number> {
    const { host, port } = parseAddress(address) ?? {};
    assert(host !== undefined && port !== undefined, 'addresses of a configuration are valid');
    const explain = (error: Error): Error => listenError(error, address, this.flag);
    const bound = await listenOn(this.server, { host, port, backlog: 4096 }, explain);
    this.server.on('error', (error) => this.logger.error(errorFields(error), 'the Redis port failed'));
    if (this.node.serverMode !== 'sentinel')
      this.stopIdleTimeout = closeIdleConnections(this.node.settings, this.connections);
    return bound.port;
  }

  /**
   * Stops accepting input, replies to the requests already started and closes the connections. Any that remain after
   * `graceMs` are closed by force.
   */
  async close(graceMs: number): Promise<void> {
    this.stopIdleTimeout?.();
    if (this.server.listening) this.server.close();
    for (const connection of this.connections) connection.shutDown();
    if (this.connections.size > 0) await this.untilDrained(graceMs);
    // The remaining connections have not been served yet.
    await this.sockets.end(0);
  }

  /** Closes the connections that are at least `minAgeMs` old, each after its running commands. Returns their number. */
  disconnectClients(minAgeMs: number): number {
    const cutoffMs = performance.now() - minAgeMs;
    const old = [...this.connections].filter(({ client }) => client.connectedAtMs <= cutoffMs);
    for (const connection of old) {
      // Such a port closes the connection for an unknown outcome anyway, so it does not wait for writes in doubt.
      if (connection.client.node.disconnectsOnFailure) connection.disconnect();
      else connection.shutDown();
    }
    return old.length;
  }

  untilWritesEnd(): Promise<void> {
    return untilWritesEnd([...this.clients, ...this.departed]);
  }

  private async untilDrained(graceMs: number): Promise<void> {
    const empty = new Promise<void>((resolve) => {
      this.onEmpty = resolve;
    });
    const timer = setTimeout(() => {
      for (const connection of [...this.connections]) connection.disconnect();
    }, graceMs);
    await empty;
    clearTimeout(timer);
  }

  private onConnection(socket: Socket, identity: Identity): void {
    if (identity.excess !== undefined || this.connections.size >= LIMITS.maxRedisConnections) {
      this.stats.rejectedConnections++;
      socket.on('error', () => socket.destroy());
      // Closing with unread input would reset the connection, and could cost the client this reply.
      socket.resume().end('-ERR max number of clients reached\r\n');
      return;
    }
    const address = formatAddress({ host: unmapped(socket.remoteAddress), port: socket.remotePort ?? 0 });
    const localAddress = formatAddress({ host: unmapped(socket.localAddress), port: socket.localPort ?? 0 });
    const id = ++this.stats.connections;
    const { node, stats, logger, clients: others, departed } = this;
    const authContext = new AuthContext(node.service.access, {
      identity,
      from: unmapped(socket.remoteAddress),
      port: socket.remotePort,
      logsCommands: true,
    });
    const parts = { id, node, address, localAddress, others, departed, stats, authContext, logger };
    const connection = new RedisConnection(parts, socket, this.shared);
    this.clients.add(connection.client);
    this.connections.add(connection);
  }

  private onClosed(connection: RedisConnection): void {
    this.connections.delete(connection);
    this.clients.delete(connection.client);
    this.stats.monitors.delete(connection.client);
    if (this.connections.size === 0) this.onEmpty?.();
  }

  private scheduleFlush(output: ConnectionOutput): void {
    if (this.scheduledForFlush.push(output) > 1) return;
    setTimeout(() => {
      const planned = this.scheduledForFlush;
      this.scheduledForFlush = [];
      for (const one of planned) one.connection.guard(() => one.flushScheduled());
    }, MAX_REPLY_DELAY_MS);
  }

  private flushLater(connection: OutputOwner): void {
    if (this.dueForFlush.push(connection) > 1) return;
    eventLoopScheduler.whenBatched(() => {
      const due = this.dueForFlush;
      this.dueForFlush = [];
      for (const one of due) {
        const flush = (): void => one.guard(() => one.flushAndResume());
        if (due.length <= IMMEDIATE_FLUSHES) flush();
        else this.flushes.add(flush);
      }
    });
  }
}

function listenError(error: NodeJS.ErrnoException, address: string, flag: string): DcacheError {
  const where = `the Redis port ${address}`;
  if (error.code === 'EADDRINUSE') {
    const remedy = `stop it, choose another address with ${flag}, or disable the port: ${flag} off`;
    return new DcacheError('PORT_IN_USE', `${where} is in use by another process; ${remedy}`, { cause: error });
  }
  return new DcacheError('CONFIG_INVALID', `${where} cannot be opened: ${error.message}`, { cause: error });
}
