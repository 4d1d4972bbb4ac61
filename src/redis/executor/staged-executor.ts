/**
 * Executes the commands of a staged program, so that none takes long without a pause. A command with very many
 * arguments runs in chunks on the overlay, where no other request sees the states between them.
 */
import { DcacheError } from '../../base/errors.js';
import { finished, forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { mayUseKey } from '../../core/cluster/users/users.js';
import { KeyNeeded } from '../../core/store/scripts.js';
import { databaseOf, nameOf } from '../../protocol/databases.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import { arg, type Command, CommandError } from '../definition/command.js';
import { databaseNumber } from '../definition/database-number.js';
import { checkElementSizesPaced } from '../definition/element-size.js';
import type { Reply } from '../resp/replies.js';
import { IN_DATABASE, type KeyspaceHandler, NEEDS_UPGRADE, SWAP_KEYS_NAME } from '../spec/database-view.js';
import { type Handler, isPaced } from '../spec/handler.js';
import { inDatabase, extractKeys, extractKeysPaced } from '../spec/key-arguments.js';
import { homeKeyOf } from '../spec/unstorable-keys.js';
import { type Chunking, chunkingOf, chunksOf, joinReplies } from './command-chunks.js';
import { Executor } from './executor.js';
import { LimitExceeded } from './meter.js';
import { OverlayDatabases } from './overlay-databases.js';

/** Interrupts a handler that has not written yet. It runs again once the work is done. */
class NeedsPreparation extends Error {
  readonly work: Paced<unknown>;

  constructor(work: Paced<unknown>) {
    super('the command needs work that must be paced');
    this.work = work;
  }
}

const SWAP_KEYS = Buffer.from(SWAP_KEYS_NAME);

export class StagedExecutor extends Executor {
  override readonly isStaged = true;
  /** The overlay's number of writes when the running handler began, or undefined if it cannot pause. */
  private writesBefore: number | undefined;
  /** Whether a command on the whole keyspace is running, which may use any key. */
  private isOnKeyspace = false;

  override prepare(work: Paced<unknown>): void {
    if (this.writesBefore === this.overlay.usage.writes) throw new NeedsPreparation(work);
    finished(work);
  }

  /** Announces keys, and pauses if that lets them arrive. */
  *prefetch(keys: Iterable<Uint8Array>): Paced<void> {
    const { remote } = this.overlay;
    const { scope, declared } = this.deps;
    if (remote?.prefetch === undefined) return;
    let [isWaiting, count] = [false, 0];
    for (const key of keys) {
      const isAllowed = this.isOnKeyspace || (scope === undefined ? declared.has(key) : mayUseKey(scope, nameOf(key)));
      const isStored = isStorableKey(key) && !this.overlay.isCleared(databaseOf(key));
      if (isAllowed && isStored && remote.prefetch(key)) isWaiting = true;
      if (++count % ITEMS_PER_SLICE === 0) yield;
    }
    if (isWaiting) yield;
  }

  override *executePaced(words: readonly Buffer[]): Paced<Reply> {
    try {
      const command = this.commandOf(words);
      const { handler } = command;
      if (handler === undefined) {
        const result = this.withoutKeys(command, words.slice(1));
        return this.finishCommand(isPaced(result) ? yield* result : result);
      }
      const args = inDatabase(this.deps.scope?.database ?? 0, command, words.slice(1));
      yield* checkElementSizesPaced(command, args);
      const keys = args.length > ITEMS_PER_SLICE ? yield* extractKeysPaced(command, args) : extractKeys(command, args);
      yield* this.prefetch(command.keysOf?.(args) ?? keys);
      this.enter(command, args);
      // A command that is refused for one of its keys must not have written to another.
      if (command.isDirect === true && keys.length > 1) yield* forEachPaced(keys, (key) => this.requireUsable(key));
      const chunking = chunkingOf(command, args);
      return this.finishCommand(
        yield* chunking === undefined ? this.call(handler, args) : this.callInChunks(handler, args, chunking),
      );
    } catch (error) {
      return this.failed(error);
    }
  }

  protected override withoutKeys(command: Command, args: readonly Buffer[]): Reply | Paced<Reply> {
    const { scope } = this.deps;
    const isListed = command.name === IN_DATABASE && scope === undefined;
    const { onKeyspace } = isListed ? this.commandOf(args.slice(1)) : command;
    if (onKeyspace === undefined) return super.withoutKeys(command, args);
    if (isListed) return this.runOnKeyspace(onKeyspace, databaseNumber(arg(args, 0)), args.slice(2));
    return this.runOnKeyspace(onKeyspace, scope?.database ?? 0, args);
  }

  protected override requireUsable(key: Uint8Array): void {
    if (!this.isOnKeyspace || !isStorableKey(key)) super.requireUsable(key);
  }

  private *runOnKeyspace(handler: KeyspaceHandler, database: number, args: readonly Buffer[]): Paced<Reply> {
    const { overlay, random } = this;
    const { client, scope, meter } = this.deps;
    const stored = overlay.remote?.databases;
    // A script without keys is still at the node that was asked.
    if (stored === undefined) throw new KeyNeeded(homeKeyOf(database, scope?.prefixes ?? []));
    if (client === undefined) throw new LimitExceeded(NEEDS_UPGRADE);
    this.isOnKeyspace = true;
    try {
      const view = new OverlayDatabases({
        overlay,
        stored,
        meter,
        random,
        database,
        client,
        isScript: scope !== undefined,
        prefetch: (keys) => this.prefetch(keys),
        swapKeys: (keys) => this.swapKeys(keys),
      });
      return yield* handler(view, args);
    } finally {
      this.isOnKeyspace = false;
    }
  }

  private *swapKeys(keys: readonly Buffer[]): Paced<Reply> {
    const command = this.commandOf([SWAP_KEYS, ...keys]);
    try {
      this.enter(command, keys);
      return this.finishCommand(yield* this.call(command.handler!, keys));
    } catch (error) {
      return this.failed(error);
    }
  }

  private *call(handler: Handler, args: readonly Buffer[]): Paced<Reply> {
    const eventCount = this.events?.length ?? 0;
    for (;;) {
      this.writesBefore = this.overlay.usage.writes;
      try {
        const result = handler(this, args);
        return isPaced(result) ? yield* result : result;
      } catch (error) {
        if (!(error instanceof NeedsPreparation)) throw error;
        this.overlay.endCommand();
        this.events?.splice(eventCount);
        yield* error.work;
      } finally {
        this.writesBefore = undefined;
      }
    }
  }

  private *callInChunks(handler: Handler, args: readonly Buffer[], chunking: Chunking): Paced<Reply> {
    const { events = [], overlay } = this;
    const { start, width, check } = chunking;
    for (let at = start, count = 1; check !== undefined && at < args.length; at += width, count++) {
      check(args, at);
      if (count % ITEMS_PER_SLICE === 0) yield;
    }
    const eventCount = events.length;
    const replies: Reply[] = [];
    let failure: Error | undefined;
    for (const chunk of chunksOf(args, chunking)) {
      try {
        replies.push(yield* this.call(handler, chunk));
      } catch (error) {
        // The remaining chunks find further misses.
        if (!(error instanceof DcacheError || error instanceof CommandError) || overlay.remote?.isGuessing() !== true)
          throw error;
        failure ??= error;
      }
      overlay.endCommand();
      yield;
    }
    if (failure !== undefined) throw failure;
    // A command on one key emits each event once.
    if (start > 0) events.push(...new Map(events.splice(eventCount).map((event) => [event.name, event])).values());
    return joinReplies(replies, chunking);
  }
}
