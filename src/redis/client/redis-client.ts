/** Holds a node's state for one Redis connection, and everything that commands need. */
import type { Socket } from 'node:net';
import type { AwaitedClient } from '../../service/working-memory.js';
import type { Renewals } from '../../service/renewals.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import type { LargeMap } from '../../base/large-map.js';
import type { Logger } from '../../base/log.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import { DEFAULT_USER } from '../../core/cluster/users/users.js';
import { keyIn, nameOf } from '../../protocol/databases.js';
import type { ScriptEngine, ScriptKind } from '../../core/store/scripts.js';
import type { Subject } from '../../net/protocols/pubsub/channels.js';
import type { PubSub } from '../../net/protocols/pubsub/pubsub.js';
import type { AuthContext } from '../../service/access.js';
import type { KvAnswer } from '../../service/ask.js';
import type { LiveSettings } from '../../service/live-settings.js';
import type { NumberedPage, PageOptions } from '../../service/numbered-scan.js';
import type { Tracker } from '../../service/tracking/tracked-keys.js';
import type { Wait } from '../../service/waiting/blocked-wait.js';
import type { Backups } from '../backup/backups.js';
import type { RequestsOwner } from '../ordering/ordered-request.js';
import { ConnectionOrder } from '../ordering/connection-order.js';
import type { Libraries } from '../program/library.js';
import { type DecodedReport, splitLookups } from '../program/lookup-report.js';
import type { WatchedKey } from '../program/program.js';
import type { ScriptTexts } from '../program/script-texts.js';
import { splitWokenKeys } from '../program/woken-keys.js';
import type { Protocol, Reply } from '../resp/replies.js';
import type { CommandSpec } from '../spec/command-spec.js';
import type { ClientPause } from './client-pause.js';
import type { CommandStats } from './command-stats.js';
import { ConnectionMemory } from './connection-memory.js';
import type { ReplyTurns } from './reply-turns.js';
import { listedSlots, ownSlots, type SlotOwners } from './slot-owners.js';
import { type Broker, Subscriptions } from './subscriptions.js';
import type { Tunings } from './tunings.js';

/** Ends a blocked command without a reply. The connection is closed, so that the client retries elsewhere. */
export const DISCONNECTED: Reply = { type: 'null-array' };

/** The node as its Redis clients see it. */
export interface RedisNode {
  readonly service: RpcServer;
  /** The id of this process, as 40 hexadecimal digits. */
  readonly runId: string;
  readonly version: string;
  readonly nodeId: string;
  readonly mode: string;
  readonly settings: LiveSettings;
  /** Whether the memory limit comes from the cgroup rather than from `--max-memory`. */
  readonly isMaxMemoryDerived: boolean;
  readonly maxClients: number;
  /** Whether the node is reading its data from disk at startup. */
  readonly isLoading: boolean;
  /** Whether every write is appended to a file, as with Redis's AOF. */
  readonly logsWrites: boolean;
  /** Whether that file is flushed before a write is acknowledged. */
  readonly syncsWrites: boolean;
  /** The bytes that the store currently holds. */
  readonly usedMemoryBytes: number;
  readonly storeStats: { readonly keys: number; readonly bytesFor: Readonly<Record<string, number>> };
  /** The current resident memory of this node's process, the store included. */
  readonly residentMemoryBytes: number;
  readonly clusterId: string;
  /** The number of nodes that may fail simultaneously without losing any write. */
  readonly copies: number;
  /** Whether a cluster failure closes the client's connection, as if Redis had died, instead of returning an error. */
  readonly disconnectsOnFailure: boolean;
  /** For tests: whether every command on keys runs as a staged batch, whatever its size. */
  readonly alwaysStages: boolean;
  readonly scripts: {
    readonly texts: ScriptTexts;
    /** The scripts that use only their declared keys. */
    readonly plain: { has(text: Uint8Array): boolean };
    readonly engine: ScriptEngine;
    /**
     * Fetches a script's source from the other nodes.
     * @param digest The SHA-1 in lower case.
     */
    readonly findRemote: (digest: string) => Promise<Uint8Array | undefined>;
    /** Stops the scripts that run on the other nodes, and resolves with whether there were any. */
    readonly killRemote: (kind: ScriptKind) => Promise<boolean>;
  };
  readonly functions: Libraries;
  readonly backups: Backups;
  readonly pause: ClientPause;
  readonly pubSub: PubSub;
  /** The source of messages for `SUBSCRIBE` on this port. */
  readonly broker: Broker;
  /** The kind of server that this port presents, as `redis_mode` of `INFO` names it. */
  readonly serverMode: 'standalone' | 'cluster' | 'sentinel';
  readonly tunings: Tunings;
  readonly renewals: Renewals;
  /** The slot owners, on the Redis Cluster port only. */
  readonly owners: SlotOwners | undefined;
}

export interface QueuedCommand {
  readonly command: CommandSpec;
  readonly args: readonly Buffer[];
}

/** The state of a connection between MULTI and EXEC. */
export interface Transaction {
  readonly queued: QueuedCommand[];
  /** The database of the next queued commands, since a SELECT may be queued. */
  database: number;
  /** Whether a command was refused, in which case EXEC does nothing. */
  isBroken: boolean;
  /** The size of the queued commands. */
  bytes: number;
  /** The number and size of the queued commands that `copyQueued` has seen. */
  copiedCount: number;
  copiedBytes: number;
}

/** What commands need from a client's connection. */
export interface ClientConnection extends AwaitedClient, RequestsOwner {
  /**
   * Sends a push message. An urgent one overtakes the replies that have not been sent. A function is called before the
   * next reply or ordinary message, and may then push urgent ones.
   */
  push(bytes: Uint8Array | (() => void), isUrgent?: boolean): void;
  /**
   * Replies to the requests already started, and closes the connection. Later ones have no effect, and a client that
   * holds this up is cut off.
   */
  shutDown(): void;
  /** Works like `shutDown`, but aborts after a grace period, because a started command may never end. */
  closeAfterError(): void;
  disconnect(): void;
  /** Reports that a command has blocked or unblocked. */
  onWait(waits: boolean): void;
  /** Waits for a change of CLIENT PAUSE. Resolves with false if the connection has been closed instead. */
  awaitPauseChange(): Promise<boolean>;
  /** Whether the client may have gone since it sent the command that is starting. */
  readonly isBehind: boolean;
  /** Waits for the earlier requests, and reads what has arrived. Resolves with a refusal if the input may have ended. */
  confirmOpen(): Promise<Reply | undefined>;
  unanswered(): readonly StartedCommand[];
  /** Returns the oldest command without a reply. */
  nextCommand(): object | undefined;
  readonly turns: ReplyTurns;
  /**
   * Whether its started commands make no progress until the client reads, and none of its writes can start during a
   * pause.
   */
  readonly isHeldBack: boolean;
  /** Whether it holds so many replies that no further large one may be produced. */
  readonly isFull: boolean;
  /** Whether replies can no longer be sent. */
  readonly isGone: boolean;
  /**
   * Runs a large read that has no effect but its reply. The signal aborts with CANCELLED once that cannot be delivered.
   * @param mayOpenReply False if the reply may be of another type than is usual for its command.
   */
  whileWanted<Result>(read: (signal: AbortSignal) => Promise<Result>, mayOpenReply?: boolean): Promise<Result>;
  /** Lets a barrier command write to the socket itself, unless other output may come. */
  takeSocket(): Socket | undefined;
  /** Returns the bytes of unparsed input and of unsent output. */
  buffered(): readonly [input: number, output: number];
}

export interface StartedCommand {
  readonly command: CommandSpec | undefined;
  readonly words: readonly Buffer[];
  readonly isBarrier: boolean;
  /** It is set when the command is answered. */
  readonly reply: Reply | undefined;
}

type Identity = 'id' | 'address' | 'localAddress' | 'authContext';
export type ClientParts = Pick<RedisClient, Identity | 'node' | 'others' | 'departed' | 'stats' | 'logger'>;

export class RedisClient {
  readonly id: number;
  readonly node: RedisNode;
  /** The client's identity and permissions. */
  readonly authContext: AuthContext;
  readonly requests: ConnectionOrder;
  readonly memory: ConnectionMemory;
  readonly address: string;
  readonly localAddress: string;
  /** The clients of all connections to this port, including this one. */
  readonly others: ReadonlySet<RedisClient>;
  /** The port's clients whose connections have broken while their commands still run. */
  readonly departed: Set<RedisClient>;
  /** The command statistics of this port. */
  readonly stats: CommandStats;
  readonly connectedAtMs = performance.now();
  /** When the connection opened, or last finished a SCAN. */
  scannedAtMs = this.connectedAtMs;
  protocol: Protocol = 2;
  database = 0;
  name = '';
  library = '';
  libraryVersion = '';
  /** The letters of what the client has announced with CLIENT CAPA. */
  capabilities = '';
  /** Whether the client's reads do not count as uses for eviction. */
  isNoTouch = false;
  lastCommand = 'NULL';
  /** When the last command was received. */
  askedAtMs = performance.now();
  transaction: Transaction | undefined;
  /** The watched keys. EXEC does nothing if any of them has changed. */
  watched:
    | { readonly keys: WatchedKey[]; readonly names: LargeMap<true>; missingCount: number; isIncomplete: boolean }
    | undefined;
  /** Undefined until the client first subscribes. */
  private subscriptions: Subscriptions | undefined;
  readonly logger: Logger;
  readonly connection: ClientConnection;
  /** Set while CLIENT TRACKING is on (tracking/). */
  tracking: (Tracker & { onUndeclaredReads(report: DecodedReport): Promise<void> | undefined }) | undefined;
  /** The number of upcoming commands whose replies CLIENT REPLY has suppressed. */
  suppressedReplies = 0;
  /** Set while a command is blocked on a key. */
  wait: Wait<Reply> | undefined;
  /** Set while its command waits for the writes of other clients (running-writes.ts). */
  isCuttingOff = false;
  /** Set while a command waits for the end of CLIENT PAUSE. */
  resumePaused: (() => void) | undefined;
  /** Whether EXEC is running, during which no command blocks. */
  isExecuting = false;
  /** The number of keys by database, while EXEC runs an INFO that must not see the transaction's later writes. */
  earlierCounts: readonly number[] | undefined;
  /** Whether the client has announced that it will disconnect. */
  isQuitting = false;

  constructor(parts: ClientParts, connection: ClientConnection) {
    this.connection = connection;
    this.logger = parts.logger;
    this.id = parts.id;
    this.node = parts.node;
    this.address = parts.address;
    this.localAddress = parts.localAddress;
    this.others = parts.others;
    this.departed = parts.departed;
    this.stats = parts.stats;
    this.authContext = parts.authContext;
    this.requests = new ConnectionOrder(connection, parts.node.service, parts.authContext, (answer) =>
      this.onResult(answer),
    );
    this.memory = new ConnectionMemory(parts.node.service.memory, connection);
  }

  /**
   * Runs a request that may have a large reply (reply-turns.ts). Others may be waiting for a woken client (I68 b), and a
   * transaction must not stop halfway.
   */
  inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.wait !== undefined || this.isExecuting ? work() : this.connection.turns.run(work);
  }

  /**
   * Counts and tracks the lookups of a program, and waits until the blocked clients that it has woken are served.
   * Returns undefined if there is nothing to wait for.
   */
  onResult(answer: KvAnswer): Promise<unknown> | undefined {
    if (answer.type !== 'transaction' || answer.encodedReply === undefined) return undefined;
    const woken = splitWokenKeys(answer.encodedReply);
    // A blocked command has counted when it began, however often it checks its keys.
    const report = this.wait === undefined ? splitLookups(woken?.result ?? answer.encodedReply) : undefined;
    const { activity } = this.node.service;
    if (report !== undefined) activity.onLookups(report.hits, report.misses);
    const served = woken && this.node.pubSub.waits.untilServed(woken.keys, this.wait);
    if (report === undefined || report.undeclaredKeys.length === 0) return served;
    activity.busyKeys.onKeys(report.undeclaredKeys);
    const tracked = this.tracking?.onUndeclaredReads(report);
    return tracked === undefined ? served : Promise.all([tracked, served]);
  }

  /**
   * Scans the key names of a database. The caller must read the database when the command begins, because the
   * connection may select another one before the command runs.
   */
  async scanFrom(
    database: number,
    from: number,
    prefix: Uint8Array,
    limit: number,
    options: PageOptions,
  ): Promise<NumberedPage> {
    const { node, authContext } = this;
    const page = await node.service.scanFrom(authContext, from, keyIn(database, prefix), limit, options);
    if (database === 0) return page;
    return { ...page, entries: page.entries.map((entry) => ({ ...entry, key: nameOf(entry.key) })) };
  }

  /** Returns the number of keys in each database, indexed by database number. */
  async countKeys(onlyExpiring = false): Promise<readonly number[]> {
    const { service, owners } = this.node;
    const within = owners && ownSlots(owners);
    if (!onlyExpiring && this.earlierCounts !== undefined) return this.earlierCounts;
    const { keys, otherDbKeys } = await service.countKeys(this.authContext, within, onlyExpiring);
    return [keys, ...otherDbKeys];
  }

  /**
   * Yields the key names of a database: all of them or, for cluster clients, which query each node and combine the
   * results, those for which this node is primary at the start. It yields to the event loop between pages, because local
   * keys are returned immediately.
   */
  async *keys(database: number, prefix: Uint8Array = EMPTY_BYTES): AsyncGenerator<Uint8Array> {
    const { owners } = this.node;
    const options = { within: owners && listedSlots(owners) };
    let from = 0;
    do {
      const { entries, next } = await this.scanFrom(database, from, prefix, ITEMS_PER_SLICE, options);
      for (const { key } of entries) yield key;
      from = next;
      await yieldIfDue();
    } while (from !== 0);
  }

  get listening(): Subscriptions {
    this.subscriptions ??= new Subscriptions({
      broker: this.node.broker,
      hasLocalEvents: () => this.node.serverMode === 'cluster' && this.node.settings.hasLocalEvents,
      memory: this.memory,
      authContext: this.authContext,
      protocol: () => this.protocol,
      push: (bytes) => this.connection.push(bytes),
      disconnect: () => this.connection.shutDown(),
    });
    return this.subscriptions;
  }

  get isBlocked(): boolean {
    return (this.wait ?? this.resumePaused) !== undefined;
  }

  /** Whether the client has any subscriptions. */
  get isSubscribed(): boolean {
    return this.subscriptions?.isEmpty === false;
  }

  /** Returns the number of subscriptions of this kind. */
  subscriptionCount(subject: Subject): number {
    return this.subscriptions?.count(subject) ?? 0;
  }

  /** The user name as Redis reports it. An unauthenticated client is `default`. */
  get userName(): string {
    return this.authContext.user?.name ?? DEFAULT_USER;
  }

  /** Resets the connection to its initial state, except for the protocol counters. */
  reset(): void {
    this.authContext.logOut();
    this.protocol = 2;
    this.database = 0;
    this.trySetName('name', '');
    this.endTransaction();
    this.suppressedReplies = 0;
    this.isNoTouch = false;
    this.stats.monitors.delete(this);
    this.stopTracking();
    this.subscriptions?.removeAll();
  }

  /** Returns false if the node has no memory for the name. */
  trySetName(field: 'name' | 'library' | 'libraryVersion', value: string): boolean {
    const bytes = this.memory.retainedBytes('client_names') + value.length - this[field].length;
    if (!this.memory.tryRetain('client_names', bytes)) return false;
    this[field] = value;
    return true;
  }

  endTransaction(): void {
    this.transaction = undefined;
    this.memory.retain('queued_commands', 0);
    this.unwatch();
  }

  unwatch(): void {
    this.watched = undefined;
    this.memory.retain('watched_keys', 0);
  }

  stopTracking(): void {
    this.memory.retain('tracked_prefixes', 0);
    if (this.tracking !== undefined) this.node.pubSub.tracked.remove(this.tracking);
    this.tracking = undefined;
  }
}
