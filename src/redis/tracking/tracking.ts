/**
 * One connection with CLIENT TRACKING on: which of its reads are tracked, and how it is told to drop them.
 *
 * A reply and an invalidation come from other nodes by different ways. So while a command about a key is not answered, the invalidation of that key
 * waits for the reply: else the client would drop nothing, and then keep the old value for ever. All others are written at once.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { mayUseKey } from '../../cluster/users/users.js';
import type { Tracker } from '../../service/tracking/tracked-keys.js';
import { nameOf } from '../../store/databases.js';
import type { Command } from '../exec/command.js';
import { keysAmong } from '../exec/key-arguments.js';
import type { RedisClient } from '../server/redis-client.js';
import { isError, type Reply, writtenReply } from '../resp/replies.js';

export interface TrackingOptions {
  readonly mode: 'default' | 'bcast' | 'optin' | 'optout';
  readonly noLoop: boolean;
  /** The connection that is told in its place. */
  readonly redirect: RedisClient | undefined;
  /** In Latin-1; one at least with `bcast`, else none. */
  readonly prefixes: readonly string[];
}

/** Commands whose reply is not sent yet: one, or those of a transaction. Keys are as the store has them, in Latin-1. */
class Unsent {
  readonly named = new Set<string>();
  readonly read = new Set<string>();
  /** With NOLOOP: keys that it changes for certain, of which no change has been heard yet; and those of which one has. */
  readonly own = new Set<string>();
  readonly passedOver: string[] = [];
  /** To be told behind the reply; undefined: all keys. */
  invalid: string[] | undefined = [];
}

/**
 * Nodes do not tell who has changed a key. But these change theirs whenever they succeed, so that one change may be passed over: if that was
 * somebody else's, theirs comes after it.
 */
const ALWAYS_CHANGE = new Set('set setex psetex mset getset incr decr incrby decrby incrbyfloat'.split(' '));

export class Tracking implements Tracker {
  options: TrackingOptions;
  /** CLIENT CACHING has said that the next command is not as the others. */
  isException = false;
  isRedirectBroken = false;
  private readonly client: RedisClient;
  /** In their order. */
  private readonly unsent: Unsent[] = [];
  /** Of the last command that was answered: its own changes that are still to be heard of, as in raft mode. */
  private ownToCome = new Set<string>();
  /** Since MULTI. */
  private queued: Unsent | undefined;

  constructor(client: RedisClient, options: TrackingOptions) {
    this.client = client;
    this.options = options;
  }

  get prefixes(): readonly string[] {
    return this.options.prefixes;
  }

  /** With other options it may hear of other keys, so that nothing is passed over on account of before. */
  change(options: TrackingOptions): void {
    this.options = options;
    this.isRedirectBroken = false;
    this.isException = false;
    for (const own of this.owns) own.clear();
  }

  /** Before the command begins, or is queued. What it returns is to be called when its reply is written. */
  onCommand(command: Command, args: readonly Buffer[]): ((reply: Reply) => void) | undefined {
    const { name, flags } = command;
    if (name === 'client') return undefined;
    const isQueued = this.client.transaction !== undefined;
    const unsent = (isQueued ? this.queued : undefined) ?? new Unsent();
    // Nothing may wait for a reply that may never come.
    if (!flags.includes('blocking')) this.note(unsent, command, args);
    this.queued = unsent;
    if (name === 'multi' || (isQueued && name !== 'exec' && name !== 'discard')) return undefined;
    this.queued = undefined;
    this.isException = false;
    if (unsent.named.size === 0 || name === 'discard') return undefined;
    this.unsent.push(unsent);
    this.track(unsent);
    return (reply) => {
      this.unsent.shift();
      if (unsent.own.size > 0 && !isError(reply)) this.ownToCome = unsent.own;
      this.tell(isError(reply) ? unsent.invalid?.concat(unsent.passedOver) : unsent.invalid);
    };
  }

  onInvalid(keys: readonly string[] | undefined): void {
    const last = this.unsent.at(-1);
    if (keys === undefined && last !== undefined) last.invalid = undefined;
    if (keys === undefined) for (const own of this.owns) own.clear();
    this.tell(keys?.filter((key) => !this.ownToCome.delete(key) && !this.holdsBack(key)));
  }

  private get owns(): readonly Set<string>[] {
    return [this.ownToCome, ...this.unsent.map(({ own }) => own)];
  }

  private holdsBack(key: string): boolean {
    const last = this.unsent.findLast(({ named }) => named.has(key));
    if (last?.own.delete(key) === true) last.passedOver.push(key);
    else last?.invalid?.push(key);
    return last !== undefined;
  }

  private note(unsent: Unsent, command: Command, args: readonly Buffer[]): void {
    const { mode, noLoop } = this.options;
    const { name, flags, group } = command;
    const isTracked = mode !== 'bcast' && (mode === 'optin') === this.isException;
    const reads = isTracked && (flags.includes('readonly') || group === 'scripting');
    const hasCondition =
      name === 'set' && args.slice(2).some((word) => /^(?:[nx]x|[ep]xat)$/i.test(word.toString('latin1')));
    const isOwn = noLoop && ALWAYS_CHANGE.has(name) && !hasCondition && this.client.transaction === undefined;
    for (const key of keysAmong(command, args)) {
      if (key.length > LIMITS.maxKeyBytes || !this.mayKnow(key)) continue;
      const text = toLatin1(key);
      unsent.named.add(text);
      // From now on it may hold what is newer than its own change.
      if (noLoop) for (const own of this.owns) own.delete(text);
      if (reads) unsent.read.add(text);
      if (isOwn) unsent.own.add(text);
    }
  }

  /** Holds the command up, in the order of its connection, until the nodes that lead its keys watch them. */
  private track({ named, read }: Unsent): void {
    const { requests, node } = this.client;
    const awaited = [...read].flatMap((key) => node.pubSub.tracked.track(this, key) ?? []);
    if (awaited.length === 0) return;
    const [key = ''] = named;
    const untilKnown = (): Promise<unknown> => Promise.all(awaited);
    void (named.size === 1 ? requests.change(fromLatin1(key), untilKnown) : requests.alone(untilKnown));
  }

  private mayKnow(key: Uint8Array): boolean {
    const { authContext } = this.client;
    const { user } = authContext;
    return authContext.isFree() || (user !== undefined && mayUseKey(user, nameOf(key)));
  }

  private tell(keys: readonly string[] | undefined): void {
    const { client, options } = this;
    const isTold = (key: Uint8Array): boolean => options.mode !== 'bcast' || this.mayKnow(key);
    const names = keys === undefined ? null : [...new Set(keys)].map(fromLatin1).filter(isTold).map(nameOf);
    if (names?.length === 0) return;
    const target = options.redirect ?? client;
    if (target !== client && (target.isLeaving || !client.others.has(target))) {
      this.isRedirectBroken = true;
      if (client.protocol === 3) push(client, ['tracking-redir-broken', target.id]);
      return;
    }
    for (const some of names === null ? [null] : inMessages(names, options.prefixes)) {
      if (target.protocol === 3) push(target, ['invalidate', some]);
      else if (target !== client && target.isListening) push(target, ['message', '__redis__:invalidate', some]);
    }
  }
}

/** As Redis has it: one for each prefix where it broadcasts, else one for each key. */
function inMessages(names: readonly Uint8Array[], prefixes: readonly string[]): readonly (readonly Uint8Array[])[] {
  if (prefixes.length === 0) return names.map((name) => [name]);
  const texts = names.map(toLatin1);
  return prefixes
    .map((prefix) => names.filter((_, i) => texts[i]?.startsWith(prefix)))
    .filter(({ length }) => length > 0);
}

function push(client: RedisClient, items: readonly Reply[]): void {
  client.pushImmediately(writtenReply({ type: 'push', items }, client.protocol));
}
