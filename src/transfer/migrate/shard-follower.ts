/**
 * Applies the replication stream of one primary, and measures the lag. A stale key (stale-keys.ts) is read from the
 * source together with the source's offset, and installed when the stream has reached exactly that offset.
 */
import { readCommands, type ReplayCommand } from '../../redis/rdb/read-commands.js';
import { RedisConnection } from '../redis-source/connection.js';
import { fetchCopies, installCopies, type KeyCopy, offsetIn } from './key-copies.js';
import { keysOf, Replayer, type ReplayerDeps, reportFailed, type SourceKey, type Write } from './replayer.js';
import { type ReplicaLink, ResyncNeeded } from './replica-link.js';
import { serial } from './serial.js';
import { StaleKeys } from './stale-keys.js';
import { isTransient } from './target.js';

/** A follower with less lag has caught up. */
export const CAUGHT_UP_MS = 1_000;
const KEYS_PER_REPAIR = 500;
/** A write with an unknown outcome may still be on its way for this long, and must not land on a repaired key. */
const SETTLE_MS = 2_000;
const SETS_EXPIRY = /^h?(?:p?expire(?:at)?|persist)$/;
/** The source also sends these commands when something expires. */
const DELETES: ReadonlySet<string> = new Set(['del', 'unlink', 'hdel']);

export interface FollowerDeps extends Omit<ReplayerDeps, 'onReply'> {
  readonly link: ReplicaLink;
  readonly timeoutMs: number;
  /** Whether other primaries hold other slots. */
  readonly hasSiblings: boolean;
}

export class ShardFollower {
  /** The numbers of applied writes, of those that cannot be an expiry, and of repaired keys. */
  readonly counts = { writes: 0, clientWrites: 0, repaired: 0 };
  private readonly deps: FollowerDeps;
  private readonly replayer: Replayer;
  private readonly stale = new StaleKeys();
  private readonly exclusively = serial();
  /** The source's offsets that have not been reached, each with a time before it was read. */
  private readonly samples: { readonly offset: number; readonly atMs: number }[] = [];
  /** The failed commands whose keys only the source can name. */
  private readonly unknown: { readonly write: Write; readonly error: Error }[] = [];
  /** The writes behind the first of those, which may have used their keys. */
  private readonly writesAfterUnknown: Write[] = [];
  private copies: KeyCopy[] = [];
  /** Offsets are comparable only within one epoch of the link. */
  private epoch = 0;
  private source: RedisConnection | undefined;
  private failedAtMs = -Infinity;
  private isClosed = false;

  constructor(deps: FollowerDeps) {
    this.deps = deps;
    this.stale.appliedUpToMs = performance.now() - CAUGHT_UP_MS;
    this.replayer = new Replayer({ ...deps, onReply: (write, reply) => this.onReply(write, reply) });
  }

  /** dcache has all that the source had at this time, on the performance.now() clock. */
  get syncedUpToMs(): number {
    return this.stale.syncedUpToMs;
  }

  get staleKeys(): number {
    return this.stale.size;
  }

  get lagBytes(): number {
    return Math.max(0, (this.samples.at(-1)?.offset ?? 0) - this.deps.link.appliedOffset);
  }

  /** Applies the stream until the link is closed, which rejects. */
  async run(database: number): Promise<void> {
    this.replayer.database = database;
    for await (const commands of readCommands(this.deps.link.stream))
      await this.exclusively(() => this.apply(commands));
  }

  /** Reads the source's offset, and repairs some stale keys. It does nothing while the source is unreachable. */
  poll(): Promise<void> {
    return this.exclusively(async () => {
      const { link } = this.deps;
      this.checkEpoch();
      if (!link.isConnected) return;
      try {
        const source = await this.connected();
        const atMs = performance.now();
        this.samples.push({ atMs, offset: offsetIn(await source.sendOne(['role'])) });
        if (this.copies.length === 0 && atMs > this.failedAtMs + SETTLE_MS)
          this.copies = await fetchCopies(source, this.stale.oldest(KEYS_PER_REPAIR));
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.disconnect();
      }
      await this.apply([]);
    });
  }

  close(): void {
    this.isClosed = true;
    this.disconnect();
  }

  private disconnect(): void {
    this.source?.close();
    this.source = undefined;
  }

  private async connected(): Promise<RedisConnection> {
    const source = (this.source ??= await RedisConnection.open(this.deps.link.address, this.deps.timeoutMs));
    if (this.isClosed) source.close();
    return source;
  }

  private checkEpoch(): void {
    if (this.epoch === this.deps.link.epoch) return;
    this.epoch = this.deps.link.epoch;
    this.copies = [];
    this.samples.length = 0;
    this.disconnect();
  }

  private async apply(commands: readonly ReplayCommand[]): Promise<void> {
    const { link } = this.deps;
    this.checkEpoch();
    for (let rest = commands; ;) {
      const dueOffset = this.copies[0]?.offset ?? Infinity;
      const before = rest.filter(({ endOffset }) => link.startOffset + endOffset <= dueOffset);
      link.appliedBytes = await this.replayer.apply(before);
      await this.resolveUnknown();
      rest = rest.slice(before.length);
      if (rest.length === 0 && link.appliedOffset < dueOffset) break;
      const due = this.copies.splice(0, this.copies.findLastIndex(({ offset }) => offset === dueOffset) + 1);
      if (link.appliedOffset === dueOffset) await this.install(due);
    }
    const reached = this.samples
      .splice(0, this.samples.findLastIndex(({ offset }) => offset <= link.appliedOffset) + 1)
      .at(-1);
    if (reached !== undefined) this.stale.appliedUpToMs = reached.atMs;
  }

  private async install(copies: readonly KeyCopy[]): Promise<void> {
    const { target, leftOut } = this.deps;
    for (const database of new Set(copies.map((copy) => copy.database))) {
      const targetDatabase = this.replayer.targetOf(database);
      const some = copies.filter((copy) => copy.database === database);
      if (targetDatabase !== undefined)
        await target.exclusively(() => installCopies(target, targetDatabase, some, leftOut));
    }
    for (const copy of copies) this.stale.delete(copy);
    this.counts.repaired += copies.length;
  }

  private onReply(write: Write, reply: unknown): void {
    const { name } = write;
    const { hasSiblings, leftOut } = this.deps;
    if (hasSiblings && name.startsWith('flush')) throw new ResyncNeeded('one shard of the source was flushed');
    if (hasSiblings && name === 'restore-asking') throw new ResyncNeeded('the source is moving slots');
    this.counts.writes++;
    if (!DELETES.has(name)) this.counts.clientWrites++;
    this.stale.onApplied(write);
    if (this.unknown.length > 0) this.writesAfterUnknown.push(write);
    if (reply instanceof Error) {
      if (isTransient(reply)) {
        this.failedAtMs = performance.now();
        this.copies = [];
      }
      if (name === 'swapdb') throw new ResyncNeeded('SWAPDB could not be applied');
      const keys = keysOf(write);
      if (keys === undefined) this.unknown.push({ write, error: reply });
      else if (keys.length > 0) this.stale.add(keys);
      // Every shard sends the deletion of a library.
      else if (!hasSiblings || !reply.message.includes('Library not found')) reportFailed(leftOut, write, reply);
    } else if (wasKeyMissing(write, reply)) this.stale.add(keysOf(write) ?? []);
  }

  private async resolveUnknown(): Promise<void> {
    const unknown = this.unknown.splice(0);
    if (unknown.length === 0) return;
    let replies: unknown[];
    try {
      replies = await (
        await this.connected()
      ).sendAll(unknown.map(({ write }) => ['callBuffer', 'COMMAND', 'GETKEYS', write.args]));
    } catch (error) {
      throw isTransient(error)
        ? new ResyncNeeded('the keys of an unsupported command are unknown', { cause: error })
        : error;
    }
    for (const [i, { write, error }] of unknown.entries()) {
      const keys = replies[i];
      if (Array.isArray(keys))
        this.stale.add(keys.map((key: Buffer): SourceKey => ({ database: write.database, key })));
      else reportFailed(this.deps.leftOut, write, error);
    }
    for (const write of this.writesAfterUnknown.splice(0)) this.stale.onApplied(write);
  }
}

/** Returns whether a write that took effect at the source found its key or field missing, as after an eviction. */
function wasKeyMissing({ name }: Write, reply: unknown): boolean {
  if (name === 'set') return reply === null;
  return SETS_EXPIRY.test(name) && (Array.isArray(reply) ? reply.includes(-2) : reply === 0);
}
