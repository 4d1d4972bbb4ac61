/**
 * Handles one connection with CLIENT TRACKING on: which of its reads are tracked, and how it receives invalidations.
 *
 * A reply and an invalidation arrive from other nodes by different paths. While a command on a key is unanswered, that
 * key's invalidation therefore waits for the reply; otherwise the client would have nothing to drop, and would then
 * keep the stale value forever. All other invalidations overtake unsent replies.
 *
 * The keys among a command's arguments are tracked before it runs. Those that it computes are known only from the report
 * of its lookups. They are tracked then, and invalidated if they have changed since the command found them.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { detach } from '../../base/scheduling/detach.js';
import { mayUseKey } from '../../core/cluster/users/users.js';
import { nameOf, nameTextOf } from '../../protocol/databases.js';
import type { SeenKey } from '../../protocol/requests.js';
import type { Tracker } from '../../service/tracking/tracked-keys.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, word } from '../definition/command.js';
import { type DecodedReport, undeclaredReadsOf } from '../program/lookup-report.js';
import { forEachKey } from '../requests/multi-key.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import { isError, type Reply } from '../resp/replies.js';
import { isTrackedRead, mayComputeKeys } from '../spec/command-lookups.js';
import { extractKeys } from '../spec/key-arguments.js';

export interface TrackingOptions {
  readonly mode: 'default' | 'bcast' | 'optin' | 'optout';
  readonly noLoop: boolean;
  /** The connection that receives the invalidations instead. */
  readonly redirect: RedisClient | undefined;
  /** The prefixes in Latin-1: at least one with `bcast`, and otherwise none. */
  readonly prefixes: readonly string[];
}

/**
 * The commands whose reply has not been sent yet: a single one, or those of a transaction. Keys are in the store's
 * form, in Latin-1.
 */
class PendingCommand {
  readonly named = new Set<string>();
  readonly read = new Set<string>();
  /**
   * With NOLOOP, the keys that the command definitely changes. They are in `own` until the change is reported, and in
   * `skipped` afterwards.
   */
  readonly own = new Set<string>();
  readonly skipped: string[] = [];
  /** The keys to invalidate after the reply; undefined means all keys. */
  invalid: string[] | undefined = [];
  /** Whether the keys that it computes are to be tracked. */
  computesKeys = false;
  /** Whether its reply may never come. Invalidations then do not wait for it, but are repeated after it. */
  mayBlock = false;
}

/**
 * The commands that change their keys whenever they succeed. Nodes do not report who changed a key, but after one of
 * these a single change can be skipped: if it was another client's, this command's own change follows it.
 */
const UNCONDITIONAL_WRITES = new Set('set setex psetex mset getset incr decr incrby decrby incrbyfloat'.split(' '));

/** The parts of an invalidation message in each protocol. A batch is built as text, which needs no buffer per key. */
const INVALIDATE = {
  2: { header: '*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n', all: '$-1\r\n' },
  3: { header: '>2\r\n$10\r\ninvalidate\r\n', all: '_\r\n' },
} as const;

export class Tracking implements Tracker {
  options: TrackingOptions;
  /** Whether CLIENT CACHING has made the next command an exception. */
  hasCachingOverride = false;
  isRedirectBroken = false;
  private readonly client: RedisClient;
  /** The commands whose replies have not been sent, in order. */
  private readonly unsent: PendingCommand[] = [];
  /** The last answered command's own changes that have yet to be reported, as happens in raft mode. */
  private pendingOwnWrites = new Set<string>();
  /** The commands queued since MULTI. */
  private queued: PendingCommand | undefined;

  constructor(client: RedisClient, options: TrackingOptions) {
    this.client = client;
    this.options = options;
  }

  get prefixes(): readonly string[] {
    return this.options.prefixes;
  }

  /**
   * Changes the options. The client may now be notified of other keys, so no change is skipped on account of earlier
   * commands.
   */
  change(options: TrackingOptions): void {
    this.options = options;
    this.isRedirectBroken = false;
    this.hasCachingOverride = false;
    for (const own of this.ownWriteSets) own.clear();
  }

  /**
   * Call this before the command starts or is queued. The function that it returns must be called when the reply is
   * written.
   */
  onCommand(command: Command, args: readonly Buffer[]): ((reply: Reply) => void) | undefined {
    const { name, flags } = command;
    if (name === 'client') return undefined;
    const isQueued = this.client.transaction !== undefined;
    const unsent = (isQueued ? this.queued : undefined) ?? new PendingCommand();
    const isBlocking = flags.includes('blocking');
    if (!isBlocking || isTrackedRead(command)) this.note(unsent, command, args);
    unsent.mayBlock = isBlocking && !isQueued && args.some((_, at) => word(args, at) === 'block');
    this.queued = unsent;
    if (name === 'multi' || (isQueued && name !== 'exec' && name !== 'discard')) return undefined;
    this.queued = undefined;
    this.hasCachingOverride = false;
    if ((unsent.named.size === 0 && !unsent.computesKeys) || name === 'discard') return undefined;
    this.unsent.push(unsent);
    this.track(unsent);
    return (reply) => {
      this.unsent.shift();
      if (unsent.own.size > 0 && !isError(reply)) this.pendingOwnWrites = unsent.own;
      this.invalidate(isError(reply) ? unsent.invalid?.concat(unsent.skipped) : unsent.invalid);
    };
  }

  /**
   * Tracks the keys that a program has computed. The reply must wait for the promise, which never rejects. A report does
   * not name its command, so the invalidations follow the last one from which it may have come.
   */
  onUndeclaredReads(report: DecodedReport): Promise<void> | undefined {
    const command = this.unsent.findLast(({ computesKeys }) => computesKeys);
    if (command === undefined) return undefined;
    const reads = undeclaredReadsOf(report);
    if (reads === undefined) return void (command.invalid = undefined);
    const byName = new Map(reads.map((seen) => [toLatin1(seen.key), seen]));
    const tracked = forEachKey([...byName], async ([text, seen]) => {
      this.noteNamed(command, text);
      await this.client.node.pubSub.tracked.track(this, text);
      if (!(await this.isUnchanged({ ...seen, key: fromLatin1(text) }))) command.invalid?.push(text);
    });
    return tracked.then(() => undefined);
  }

  onInvalidated(keys: readonly string[] | undefined): void {
    if (keys === undefined) {
      const last = this.unsent.findLast(({ mayBlock }) => !mayBlock);
      for (const each of this.unsent) if (each === last || each.mayBlock) each.invalid = undefined;
      for (const own of this.ownWriteSets) own.clear();
    }
    this.invalidate(keys?.filter((key) => !this.pendingOwnWrites.delete(key) && !this.shouldDefer(key)));
  }

  beforeOutput(flush: () => void): void {
    this.client.connection.push(flush);
    this.options.redirect?.connection.push(flush);
  }

  private get ownWriteSets(): readonly Set<string>[] {
    return [this.pendingOwnWrites, ...this.unsent.map(({ own }) => own)];
  }

  private shouldDefer(key: string): boolean {
    for (const { mayBlock, named, invalid } of this.unsent) if (mayBlock && named.has(key)) invalid?.push(key);
    const last = this.unsent.findLast(({ named, mayBlock }) => !mayBlock && named.has(key));
    if (last?.own.delete(key) === true) last.skipped.push(key);
    else last?.invalid?.push(key);
    return last !== undefined;
  }

  private note(unsent: PendingCommand, command: Command, args: readonly Buffer[]): void {
    const { mode, noLoop } = this.options;
    const { name } = command;
    const isTracked = mode !== 'bcast' && (mode === 'optin') === this.hasCachingOverride;
    const reads = isTracked && isTrackedRead(command);
    unsent.computesKeys ||= reads && mayComputeKeys(command);
    const hasCondition =
      name === 'set' && args.slice(2).some((word) => /^(?:[nx]x|[ep]xat)$/i.test(word.toString('latin1')));
    const isOwn = noLoop && UNCONDITIONAL_WRITES.has(name) && !hasCondition && this.client.transaction === undefined;
    for (const key of extractKeys(command, args)) {
      if (key.length > LIMITS.maxKeyBytes || !this.mayAccess(key)) continue;
      const text = toLatin1(key);
      this.noteNamed(unsent, text);
      if (reads) unsent.read.add(text);
      if (isOwn) unsent.own.add(text);
    }
  }

  private noteNamed(unsent: PendingCommand, key: string): void {
    unsent.named.add(key);
    // From now on its cache may hold a value that is newer than its own write.
    if (this.options.noLoop) for (const own of this.ownWriteSets) own.delete(key);
  }

  /** Returns false in doubt. It bypasses the connection's order, in which the command that has read the key is running. */
  private async isUnchanged({ key, version, expiresAtMs }: SeenKey): Promise<boolean> {
    const now = await this.client.requests.sendImmediately({ type: 'inspect', key }).catch(() => undefined);
    return now?.type === 'inspect' && now.version === version && now.expiresAtMs === expiresAtMs;
  }

  /** Delays the command, in connection order, until the primaries of its keys are watching them. */
  private track({ named, read }: PendingCommand): void {
    const { requests, node } = this.client;
    const awaited = [...read].flatMap((key) => node.pubSub.tracked.track(this, key) ?? []);
    if (awaited.length === 0) return;
    const [key = ''] = named;
    const untilKnown = (): Promise<unknown> => Promise.all(awaited);
    detach(
      named.size === 1 ? requests.change(fromLatin1(key), 'read', untilKnown) : requests.runAsBarrier(untilKnown),
      this.client.connection.onInternalError,
    );
  }

  private mayAccess(key: Uint8Array): boolean {
    const { authContext } = this.client;
    const { user } = authContext;
    return authContext.isUnrestricted() || (user !== undefined && mayUseKey(user, nameOf(key)));
  }

  private invalidate(keys: readonly string[] | undefined): void {
    const { client, options } = this;
    const seesAll = options.mode !== 'bcast' || client.authContext.isUnrestricted();
    const isVisible = (key: string): boolean => seesAll || this.mayAccess(fromLatin1(key));
    const names = keys === undefined ? null : [...new Set(keys)].filter(isVisible).map(nameTextOf);
    if (names?.length === 0) return;
    const target = options.redirect ?? client;
    if (target !== client && (target.isQuitting || !client.others.has(target))) {
      this.isRedirectBroken = true;
      if (client.protocol === 3) push(client, ['tracking-redir-broken', target.id]);
      return;
    }
    if (target.protocol === 2 && (target === client || !target.isSubscribed)) return;
    const { header, all } = INVALIDATE[target.protocol];
    let text = names === null ? header + all : '';
    for (const some of groupByPrefix(names ?? [], options.prefixes)) {
      text += `${header}*${some.length}\r\n`;
      for (const name of some) text += `$${name.length}\r\n${name}\r\n`;
    }
    target.connection.push(Buffer.from(text, 'latin1'), true);
  }
}

/** Groups invalidated keys into messages as Redis does: one per prefix in broadcast mode, and otherwise one per key. */
function groupByPrefix(names: readonly string[], prefixes: readonly string[]): readonly (readonly string[])[] {
  if (prefixes.length === 0) return names.map((name) => [name]);
  return prefixes.map((prefix) => names.filter((name) => name.startsWith(prefix))).filter(({ length }) => length > 0);
}

function push(client: RedisClient, items: readonly Reply[]): void {
  client.connection.push(toEncodedReply({ type: 'push', items }, client.protocol), true);
}
