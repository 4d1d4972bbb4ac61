/** Makes one attempt to copy a Redis by attaching to each of its primaries as a replica. */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import { OmissionReport } from '../../base/omission-report.js';
import { scratchIn } from '../../redis/scratch/scratch.js';
import { ImportPacer } from '../records/import-pacer.js';
import { nameOf, type RedisAddress } from '../redis-source/address.js';
import { type Shard, slotLayoutOf, type Topology } from '../redis-source/topology.js';
import { loadRdb } from '../restore/load-rdb.js';
import { ExclusiveImport, ExpiryResumed } from './exclusive-import.js';
import { ReplicaLink, ResyncNeeded } from './replica-link.js';
import { CAUGHT_UP_MS, ShardFollower } from './shard-follower.js';
import { isTransient, Target } from './target.js';
import type { TransferHost } from '../host.js';

const POLL_MS = 50;
const TOPOLOGY_MS = 2_000;
/** At the cut-over, the source must have no writes for this long. */
const QUIET_MS = 200;
const CUTOVER_TIMEOUT_MS = 60_000;

export type Status =
  | { readonly phase: 'loading'; readonly keys: number }
  | {
      readonly phase: 'catching up' | 'in sync';
      readonly lagMs: number;
      readonly lagBytes: number;
      readonly staleKeys: number;
    };

export interface ReplicationDeps {
  readonly connection: Connection;
  readonly topology: Topology;
  readonly tempDir: string;
  /** If it is set, the stream is followed until it asks for the cut-over. */
  readonly cutOver: AbortSignal | undefined;
  /** Whether an earlier attempt has written to the cluster. */
  readonly isResync: boolean;
  /** Is called once all primaries have accepted the replica. */
  readonly checkSource: () => Promise<void>;
  /** Is called before the first write, with a connection that may write. */
  readonly prepare: (connection: Connection) => Promise<void>;
  readonly onStatus: (status: Status) => void;
  readonly host: TransferHost;
}

export class Replication {
  readonly leftOut = new OmissionReport();
  /** Whether dcache has been in sync with the source, so that a cut-over is possible. */
  wasInSync = false;
  private readonly deps: ReplicationDeps;
  private readonly shutdown = new AbortController();
  /** The tasks in the background. The first that fails ends the attempt. */
  private readonly tasks: Promise<void>[] = [];
  private readonly loadedKeys: number[] = [];
  private shards: readonly Shard[] = [];
  private links: readonly ReplicaLink[] = [];
  private followers: readonly ShardFollower[] = [];
  private target: Target | undefined;
  private exclusive: ExclusiveImport | undefined;

  constructor(deps: ReplicationDeps) {
    this.deps = deps;
    setMaxListeners(0, this.shutdown.signal);
  }

  get counts(): { readonly loaded: number; readonly writes: number; readonly repaired: number } {
    return {
      loaded: this.loadedKeys.reduce((sum, keys) => sum + keys, 0),
      writes: this.sum(({ counts }) => counts.writes),
      repaired: this.sum(({ counts }) => counts.repaired),
    };
  }

  /** Rejects with PsyncDenied or ResyncNeeded among others. Nothing is written after it has settled. */
  async run(): Promise<void> {
    try {
      await this.copyAndDetach();
      await this.exclusive?.resume();
    } catch (error) {
      throw error instanceof ExpiryResumed ? new ResyncNeeded(error.message, { cause: error }) : error;
    } finally {
      await this.exclusive?.close();
      this.target?.close();
    }
  }

  private async copyAndDetach(): Promise<void> {
    const { signal } = this.shutdown;
    try {
      await this.copy();
      signal.throwIfAborted();
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      this.shutdown.abort();
      await Promise.all(this.tasks);
      for (const follower of this.followers) follower.close();
    }
  }

  private async copy(): Promise<void> {
    const { topology, tempDir, cutOver, host, onStatus } = this.deps;
    const {
      timeoutMs,
      address: { database: onlyDatabase },
    } = topology;
    const {
      leftOut,
      shutdown: { signal },
    } = this;
    // Following needs the Redis port, and the source should not fork in vain.
    if (cutOver !== undefined) (await Target.open(this.deps.connection)).close();
    this.shards = await topology.shards();
    this.links = this.shards.map(({ address }, i) => {
      const locate = async (): Promise<RedisAddress> => (await this.currentShards())[i]?.address ?? address;
      return new ReplicaLink(address, { timeoutMs, tempDir, signal, locate, onNote: host.note });
    });
    await Promise.all(this.links.map(async (link) => this.start((await link.attach())(cutOver !== undefined))));
    await this.deps.checkSource();
    const exclusive = (this.exclusive = cutOver && (await ExclusiveImport.begin(this.deps.connection, host)));
    const { connection } = exclusive ?? this.deps;
    const target = (this.target = exclusive && (await Target.open(connection)));
    await this.deps.prepare(connection);
    // The deletion of a library may have been missed.
    if (this.deps.isResync) await target?.ask(0, [['call', 'FUNCTION', 'FLUSH']]);
    const pacer = await ImportPacer.open(connection, host);
    const databases: number[] = [];
    for (const [i, link] of this.links.entries()) {
      const onProgress = (_: number, keys: number): void => {
        this.loadedKeys[i] = keys;
        onStatus({ phase: 'loading', keys: this.counts.loaded });
      };
      const options = {
        connection,
        host,
        leftOut,
        pacer,
        scratch: scratchIn(tempDir),
        onProgress,
        keepsExpired: exclusive !== undefined,
        onlyDatabase,
      };
      const { loaded, aux } = await loadRdb(link.snapshot[Symbol.asyncIterator](), options);
      link.snapshot.destroy(new Error('the snapshot has been loaded'));
      this.loadedKeys[i] = loaded;
      databases.push(Math.max(0, Number(aux.get('repl-stream-db') ?? 0)));
    }
    if (cutOver !== undefined && target !== undefined && exclusive !== undefined) {
      const hasSiblings = this.links.length > 1;
      this.followers = this.links.map(
        (link) => new ShardFollower({ link, target, leftOut, onlyDatabase, timeoutMs, hasSiblings }),
      );
      for (const [i, follower] of this.followers.entries()) this.start(follower.run(databases[i] ?? 0));
      this.start(this.watchTopology());
      this.start(this.watchExpiry(exclusive));
      await this.follow(cutOver);
    }
    const shards = await this.currentShards();
    const hasFailedOver = this.links.some(
      ({ address }, i) => nameOf(address) !== nameOf(shards[i]?.address ?? address),
    );
    if (cutOver !== undefined && hasFailedOver) throw new ResyncNeeded('the source failed over during the cut-over');
  }

  private async follow(cutOver: AbortSignal): Promise<void> {
    const isCaughtUp = (): boolean => performance.now() - this.syncedUpToMs < CAUGHT_UP_MS;
    do await this.poll(() => 'catching up');
    while (!isCaughtUp());
    const phase = (): 'in sync' | 'catching up' => (isCaughtUp() ? 'in sync' : 'catching up');
    while (!cutOver.aborted) await this.poll(phase);
    await this.drain(performance.now(), phase);
    const clientWrites = this.sum(({ counts }) => counts.clientWrites);
    await this.drain(performance.now() + QUIET_MS, phase);
    if (this.sum(({ counts }) => counts.clientWrites) > clientWrites)
      this.leftOut.add(
        'command',
        Buffer.from('later writes'),
        'clients were still writing to the source at the cut-over',
      );
  }

  /** Waits until dcache has all that the source has at a time. */
  private async drain(atMs: number, phase: () => 'in sync' | 'catching up'): Promise<void> {
    while (this.syncedUpToMs < atMs) {
      if (performance.now() > atMs + CUTOVER_TIMEOUT_MS)
        throw new DcacheError(
          'OUTCOME_UNKNOWN',
          'the last writes of the source did not arrive within a minute; do not switch the clients',
        );
      await this.poll(phase);
    }
  }

  private async poll(phaseOf: () => Exclude<Status['phase'], 'loading'>): Promise<void> {
    await sleep(POLL_MS, undefined, { signal: this.shutdown.signal });
    await Promise.all(
      this.followers.map((follower) => follower.poll().catch((error: unknown) => this.shutdown.abort(error))),
    );
    this.shutdown.signal.throwIfAborted();
    const [phase, lagMs] = [phaseOf(), Math.round(performance.now() - this.syncedUpToMs)];
    this.wasInSync ||= phase === 'in sync';
    this.deps.onStatus({ phase, lagMs, lagBytes: this.sum(({ lagBytes }) => lagBytes), staleKeys: this.staleKeys });
  }

  /** A deposed primary may keep its connections, so a failover is not always noticed by the link. */
  private async watchTopology(): Promise<void> {
    for (;;) {
      await sleep(TOPOLOGY_MS, undefined, { signal: this.shutdown.signal });
      try {
        for (const [i, { address }] of (await this.currentShards()).entries()) {
          const link = this.links[i];
          if (link?.isConnected === true && nameOf(link.address) !== nameOf(address)) link.disconnect();
        }
      } catch (error) {
        // The lag shows that the source is unreachable.
        if (!isTransient(error)) throw error;
      }
    }
  }

  /** The operator should learn before the cut-over that the copy must be repeated. */
  private async watchExpiry(exclusive: ExclusiveImport): Promise<void> {
    for (;;) {
      await sleep(TOPOLOGY_MS, undefined, { signal: this.shutdown.signal });
      await exclusive.check();
    }
  }

  private async currentShards(): Promise<readonly Shard[]> {
    const shards = await this.deps.topology.shards();
    if (slotLayoutOf(shards) !== slotLayoutOf(this.shards)) throw new ResyncNeeded('the source has moved slots');
    return shards;
  }

  private start(task: Promise<void>): void {
    this.tasks.push(task.catch((error: unknown) => this.shutdown.abort(error)));
  }

  private get syncedUpToMs(): number {
    return Math.min(...this.followers.map(({ syncedUpToMs }) => syncedUpToMs));
  }

  private get staleKeys(): number {
    return this.sum(({ staleKeys }) => staleKeys);
  }

  private sum(countOf: (follower: ShardFollower) => number): number {
    return this.followers.reduce((sum, follower) => sum + countOf(follower), 0);
  }
}
