/** What a node knows of one connection of the Redis protocol, and what commands have at hand. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import type { RpcServer } from '../../actors/rpc-server.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DEFAULT_USER } from '../../cluster/users/users.js';
import type { AuthContext } from '../../service/access.js';
import type { NumberedPage } from '../../service/numbered-scan.js';
import { OrderedRequests } from '../exec/ordered-requests.js';
import type { Tracker } from '../../service/tracking/tracked-keys.js';
import type { Wait } from '../../service/waiting/waits.js';
import { keyIn, nameOf } from '../../store/databases.js';
import type { ScriptEngine } from '../../store/scripts.js';
import type { PubSub } from '../../links/pubsub/pubsub.js';
import type { CommandFacts } from '../exec/command-facts.js';
import { ITEMS_A_PIECE } from '../exec/pacing.js';
import type { Protocol, Reply } from '../resp/replies.js';
import type { WatchedKey } from '../scripts/program.js';
import type { ScriptTexts } from '../scripts/script-texts.js';
import { ownParts, type SlotOwners } from './slot-owners.js';
import type { Subject } from '../../links/pubsub/channels.js';
import { type Broker, Subscriptions } from './subscriptions.js';
import type { Tunings } from '../commands/tunings.js';

/** Ends a wait of which nobody is told: the connection ends, so that the client asks elsewhere. */
export const HUNG_UP: Reply = { type: 'no-array' };

/** The node as its Redis clients are shown it. */
export interface RedisNode {
  readonly service: RpcServer;
  /** 40 hexadecimal digits, of this process. */
  readonly runId: string;
  readonly version: string;
  readonly nodeId: string;
  readonly mode: string;
  readonly evictionPolicy: string;
  /** Infinity without a cap. */
  readonly maxMemoryBytes: number;
  /** Whether that comes from the cgroup, and not from `--max-memory`. */
  readonly isMaxMemoryDerived: boolean;
  readonly maxClients: number;
  /** Whether it is reading its data from disk at its start. */
  readonly isLoading: boolean;
  /** Whether every write is appended to a file, as with Redis's AOF. */
  readonly logsWrites: boolean;
  /** Whether that file is flushed before a write is acknowledged. */
  readonly syncsWrites: boolean;
  /** Now: what the store holds. */
  readonly usedMemoryBytes: number;
  /** The current resident memory of this node's process, the store included. */
  readonly residentMemoryBytes: number;
  readonly clusterId: string;
  /** So many nodes may fail at once, and nothing that was written is lost. */
  readonly copies: number;
  /** It listens for other machines, in plain text: without users it serves nobody. */
  readonly servesUsersOnly: boolean;
  /** Clients hear of trouble in the cluster as they do of a Redis that has died: their connection ends. */
  readonly hangsUp: boolean;
  readonly scripts: {
    readonly texts: ScriptTexts;
    /** Those that use no other keys than they declare. */
    readonly plain: { has(text: Uint8Array): boolean };
    readonly engine: ScriptEngine;
    /** Asks the other nodes for a text. @param digest SHA-1, in lower case */
    readonly findElsewhere: (digest: string) => Promise<Uint8Array | undefined>;
  };
  readonly pubSub: PubSub;
  /** What `SUBSCRIBE` listens to at this port. */
  readonly broker: Broker;
  /** The kind of server that this port presents, as `redis_mode` of `INFO` names it. */
  readonly serverMode: 'standalone' | 'cluster' | 'sentinel';
  readonly tunings: Tunings;
  /** At the port for cluster clients: who owns which slots. */
  readonly owners: SlotOwners | undefined;
}

export interface QueuedCommand {
  readonly command: CommandFacts;
  readonly args: readonly Buffer[];
}

/** Between MULTI and EXEC. */
export interface Transaction {
  readonly queued: QueuedCommand[];
  /** Of the commands that follow: a SELECT may be queued. */
  database: number;
  /** A command was refused: EXEC will do nothing. */
  isBroken: boolean;
  /** Of what is queued. */
  bytes: number;
}

export class RedisClient {
  readonly id: number;
  readonly node: RedisNode;
  /** Who is at the other end, and may do what. */
  readonly authContext: AuthContext;
  readonly requests: OrderedRequests;
  readonly address: string;
  readonly localAddress: string;
  /** Of all connections to this node, this one included. */
  readonly others: ReadonlySet<RedisClient>;
  /** Of this node. */
  readonly stats: CommandStats;
  readonly connectedAtMs = performance.now();
  protocol: Protocol = 2;
  database = 0;
  name = '';
  library = '';
  libraryVersion = '';
  lastCommand = 'NULL';
  /** When that was. */
  askedAtMs = performance.now();
  transaction: Transaction | undefined;
  /** What EXEC finds changed ends in nothing being done. */
  watched: readonly WatchedKey[] = [];
  /** Undefined until it has listened to something. */
  private subscriptions: Subscriptions | undefined;
  /** Sends it what it has not asked for. The connection's. */
  push: (bytes: Uint8Array) => void = () => undefined;
  /** The same, ahead of the replies that are not sent yet. */
  pushImmediately: (bytes: Uint8Array) => void = () => undefined;
  /** While CLIENT TRACKING is on (tracking/). */
  tracking: Tracker | undefined;
  /** So many of the next commands are not answered, as CLIENT REPLY has asked. */
  silentCommands = 0;
  /** Ends the connection when what it has asked for is answered. */
  hangUp: () => void = () => undefined;
  /** While a command waits until a key has something. */
  wait: Wait<Reply> | undefined;
  /** The connection's: a wait begins, or is over. */
  onWait: (waits: boolean) => void = () => undefined;
  /** Ends the connection at once. The connection's. */
  cutOff: () => void = () => undefined;
  /** Carries out by itself what was queued; what fails is a reply. The connection's. */
  run: (queued: QueuedCommand) => Promise<Reply> = () => Promise.resolve(null);
  /** EXEC is under way: nothing waits. */
  isExecuting = false;
  /** The client has said that it will leave. */
  isLeaving = false;

  constructor(parts: {
    id: number;
    node: RedisNode;
    address: string;
    localAddress: string;
    others: ReadonlySet<RedisClient>;
    stats: CommandStats;
    authContext: AuthContext;
  }) {
    this.id = parts.id;
    this.node = parts.node;
    this.address = parts.address;
    this.localAddress = parts.localAddress;
    this.others = parts.others;
    this.stats = parts.stats;
    this.authContext = parts.authContext;
    this.requests = new OrderedRequests(parts.node.service, parts.authContext);
  }

  /**
   * Names of a database: of all keys, or of those that this node leads, as clients of a cluster expect it: they ask each node and add up. Which database
   * that is has to be looked up when the command begins: the connection may choose another one before its turn has come.
   */
  async scanFrom(database: number, from: number, prefix: Uint8Array, limit: number): Promise<NumberedPage> {
    const { node, authContext, partitions } = this;
    const page = await node.service.scanFrom(authContext, from, keyIn(database, prefix), limit, partitions);
    if (database === 0) return page;
    return { ...page, entries: page.entries.map((entry) => ({ ...entry, key: nameOf(entry.key) })) };
  }

  /** How many keys each database has, by its number. */
  async countKeys(): Promise<readonly number[]> {
    const { keys, marked } = await this.node.service.countKeys(this.authContext, this.partitions);
    return [keys, ...marked];
  }

  /** Their names, as `scanFrom` finds them. Others have their turn between two pages: what this node leads is answered at once. */
  async *keys(database: number, prefix: Uint8Array = EMPTY_BYTES): AsyncGenerator<Uint8Array> {
    let from = 0;
    do {
      const { entries, next } = await this.scanFrom(database, from, prefix, ITEMS_A_PIECE);
      for (const { key } of entries) yield key;
      from = next;
      await nextIteration();
    } while (from !== 0);
  }

  private get partitions(): readonly number[] | undefined {
    const { owners } = this.node;
    return owners && ownParts(owners);
  }

  get listening(): Subscriptions {
    this.subscriptions ??= new Subscriptions({
      broker: this.node.broker,
      authContext: this.authContext,
      protocol: () => this.protocol,
      push: (bytes) => this.push(bytes),
    });
    return this.subscriptions;
  }

  /** Whether it listens to anything. */
  get isListening(): boolean {
    return this.subscriptions?.isEmpty === false;
  }

  /** To how many. */
  listensTo(subject: Subject): number {
    return this.subscriptions?.count(subject) ?? 0;
  }

  /** As Redis calls him: whoever says nothing of himself is `default`. */
  get userName(): string {
    return this.authContext.user?.name ?? DEFAULT_USER;
  }

  /** As after connecting, but for the protocol's counters. */
  reset(): void {
    this.authContext.logOut();
    this.protocol = 2;
    this.database = 0;
    this.name = '';
    this.transaction = undefined;
    this.watched = [];
    this.silentCommands = 0;
    this.stopTracking();
    this.subscriptions?.removeAll();
  }

  stopTracking(): void {
    if (this.tracking !== undefined) this.node.pubSub.tracked.remove(this.tracking);
    this.tracking = undefined;
  }
}

const MOST_ERRORS = 128;

/** How often each command was asked for at this node, how it went and how long it took: INFO commandstats. */
export class CommandStats {
  private readonly rows = new Map<string, Row>();
  /** By the word with which they begin. */
  private readonly errors = new Map<string, number>();
  connections = 0;
  calls = 0;

  /** A command was carried out. */
  onDone(command: string, startedAtMs: number, hasFailed: boolean): void {
    const row = this.rowOf(command);
    this.calls++;
    row.calls++;
    row.ms += performance.now() - startedAtMs;
    if (hasFailed) row.failed++;
  }

  /** Scripts make up words of their own: not all are counted. */
  onError(word: string): void {
    const count = this.errors.get(word) ?? 0;
    if (count > 0 || this.errors.size < MOST_ERRORS) this.errors.set(word, count + 1);
  }

  /** By the names and in the words of Redis. */
  errorLines(): Readonly<Record<string, string>> {
    const entries = [...this.errors].map(([word, count]) => [`errorstat_${word}`, `count=${count}`]);
    return Object.fromEntries(entries) as Record<string, string>;
  }

  /** A command that there is was refused before it was begun. */
  onRejected(command: string): void {
    this.rowOf(command).rejected++;
  }

  /** Counts from now on, but for connections: their ids come from that. */
  reset(): void {
    this.rows.clear();
    this.errors.clear();
    this.calls = 0;
  }

  /** By the names and in the words of Redis. */
  lines(): Readonly<Record<string, string>> {
    const entries = [...this.rows].map(([command, { calls, ms, rejected, failed }]) => {
      const each = calls === 0 ? 0 : (1000 * ms) / calls;
      const times = `usec=${Math.round(1000 * ms)},usec_per_call=${each.toFixed(2)}`;
      return [`cmdstat_${command}`, `calls=${calls},${times},rejected_calls=${rejected},failed_calls=${failed}`];
    });
    return Object.fromEntries(entries) as Record<string, string>;
  }

  private rowOf(command: string): Row {
    let row = this.rows.get(command);
    if (row === undefined) {
      row = { calls: 0, ms: 0, rejected: 0, failed: 0 };
      this.rows.set(command, row);
    }
    return row;
  }
}

interface Row {
  calls: number;
  ms: number;
  rejected: number;
  failed: number;
}
