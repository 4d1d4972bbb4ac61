/**
 * Runs a program as a long script: in time slices, with effects that must fit one log entry
 * (docs/internals/replication.md, I27). Unlike a staged batch, this needs no memory for staging. Only a full store needs
 * long scripts, and only ../fallback/ sends them.
 */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Paced } from '../../base/paced.js';
import { atomicLimitOf, writesLargeElements } from '../../protocol/atomic-limit.js';
import { transactionRefusal, withoutLastDeletes } from '../../core/store/operations/transaction.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { Script } from '../../protocol/requests.js';
import type { LongScript, ScriptReply } from '../../core/store/scripts.js';
import type { ScriptedTransaction } from '../../protocol/programs.js';
import { answerOf, isOutdated, scriptReply, tooLarge } from '../executor/command-list.js';
import type { Executor, Meter } from '../executor/executor.js';
import { ScriptAborted } from '../lua/machine.js';
import {
  type CommandList,
  decodeProgram,
  encodeReplies,
  isCommandList,
  type Program,
  textOf,
} from '../program/program.js';
import { type PublishedMessage, withMessages } from '../program/published.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import { encodeReplyPaced } from '../resp/large-replies.js';
import { isLarge, type Reply, replyBytes } from '../resp/replies.js';
import { DeliveryTooLarge } from '../spec/delivery-quota.js';
import { luaReply } from './lua-replies.js';
import { OneStepRun } from './one-step-run.js';
import { abortedResult, TOO_LARGE } from './program-run.js';
import { type ScriptHost, workSteps } from './redis-library.js';

/** The overhead charged for a field in a transaction, in addition to its bytes. */
const FIELD_BYTES = 96;
/** The budget per item of a long script: several times what BullMQ needs to remove a job. */
const ITEM_STEPS = 5_000;
const ITEM_BYTES = 2_048;
/** How many times a script may copy what its consumer commands deliver, and the large strings that it reads. */
const DELIVERY_COPIES = 4;
/** The size of a time slice: a few milliseconds. */
const STEPS_PER_SLICE = 100_000;
const COMMANDS_PER_SLICE = 64;

type Effects = ReturnType<LongScript['effects']>;

export class UnstagedRun extends OneStepRun {
  protected override stepsLeft = this.bounds.steps;
  private effects: Effects = { unchanged: [], requests: [] };
  /** The largest number of items in a reply to a command of the running script. */
  private maxReplyItems = 0;
  /** The total size of the large strings and elements that a long script has carried or read. */
  private largeBytes = 0;

  /** The run must have its own overlay and Lua state. */
  beginLong({ script, requests }: ScriptedTransaction): LongScript {
    const { watch } = this.engine;
    const { overlay } = this.run;
    overlay.minimizeState();
    const slices = this.runLong(
      script,
      requests.map(({ key }) => key),
    );
    const long = {
      isInvalidated: false,
      hasSeen: (key: Uint8Array) => overlay.hasSeen(key),
      effects: () => this.effects,
      release: () => unwatch?.(),
      step: () =>
        watch === undefined ? abortedResult('this node cannot run time-sliced scripts') : slices.next().value,
    };
    const onChanged = (key: Uint8Array | undefined): undefined =>
      void (long.isInvalidated ||= key === undefined || overlay.hasSeen(key));
    const unwatch = watch?.watchAll({ consumers: 0, onChanged });
    return long;
  }

  private *runLong(script: Script, keys: readonly Uint8Array[]): Paced<ScriptReply> {
    const answer = this.run.finishReply(yield* this.sliceProgram(script, keys));
    if (answer.isStopped) return answer;
    const { overlay, quota } = this.run;
    const changes = yield* overlay.changesPaced();
    this.effects = { requests: changes, unchanged: writesLargeElements(changes) ? overlay.seen : overlay.readSet };
    const isPlainList = isCommandList(script.program.subarray(1)) && quota.largest === 0;
    // The store would refuse the writes only after it has logged or planned them, which takes one long iteration.
    // Only the store knows the cost of a patch.
    const writes = isPlainList ? withoutLastDeletes(changes).filter(({ type }) => type !== 'overwrite') : [];
    if (transactionRefusal(writes, () => undefined, true) !== undefined) return tooLarge();
    return fitsLogEntry(this.effects) ? { ...answer, events: answer.events ?? [] } : TOO_LARGE;
  }

  private *sliceProgram({ program, readsOnly }: Script, keys: readonly Uint8Array[]): Paced<ScriptReply> {
    if (program.length > LIMITS.maxTransactionBytes) this.largeBytes = program.length;
    try {
      const decoded = decodeProgram(this.takeDeliveryLimit(program.subarray(1)));
      if ('commands' in decoded) return yield* this.sliceCommands(decoded, readsOnly, keys);
      return { encodedReply: yield* this.sliceScript(decoded, readsOnly, keys), isStopped: false };
    } catch (error) {
      return error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE' ? tooLarge() : this.abortResult(error);
    }
  }

  private *sliceCommands(
    list: CommandList<Buffer>,
    readsOnly: boolean,
    keys: readonly Uint8Array[],
  ): Paced<ScriptReply> {
    this.bytesLeft = LIMITS.maxValueBytes + DELIVERY_COPIES * this.largeBytes;
    const run = this.listRun(list, readsOnly, keys);
    if (isOutdated(run, list)) return { encodedReply: encodeReplies('changed'), isStopped: false };
    let [bytes, bytesAtPause] = [0, 0];
    const replies: Uint8Array[] = [];
    for (const words of list.commands) {
      const reply = scriptReply(run, words) ?? (yield* run.executor.executePaced(words));
      bytes += replyBytes(reply);
      if (bytes > LIMITS.maxDeliveredBytes + run.executor.quota.bytes + this.largeBytes) return tooLarge();
      replies.push(toEncodedReply(yield* encodeReplyPaced(reply, list.protocol), list.protocol));
      if (replies.length % COMMANDS_PER_SLICE === 0 || bytes - bytesAtPause > LIMITS.maxTransactionBytes) {
        bytesAtPause = bytes;
        yield;
      }
    }
    return answerOf(replies, LIMITS.maxValueBytes);
  }

  /** The budget grows with each item that the script traverses and each large string, so an endless loop is still stopped. */
  private *sliceScript(program: Program, readsOnly: boolean, keys: readonly Uint8Array[]): Paced<Uint8Array> {
    const { quota } = this.run;
    const source = textOf(program.text);
    const published: PublishedMessage[] = [];
    let { steps, bytes } = this.bounds;
    try {
      const { entry, host } = this.prepare(program, source, readsOnly, keys, published);
      const bounds = { steps, bytes: this.maxLuaBytes };
      const slices = this.lua.interpreter.runTimeSliced(entry.run, bounds, STEPS_PER_SLICE, entry.parameters);
      let slice = slices.next();
      for (; slice.done !== true; slice = slices.next()) {
        [steps, bytes] = [steps - slice.value.steps, bytes - slice.value.bytes];
        const inputBytes = quota.bytes + this.largeBytes;
        if (steps + this.items * ITEM_STEPS + inputBytes < 0) throw new ScriptAborted('time');
        if (bytes + this.items * ITEM_BYTES + DELIVERY_COPIES * inputBytes < 0) throw new ScriptAborted('memory');
        yield;
      }
      const maxBytes = this.maxReplyBytes + DELIVERY_COPIES * quota.bytes + quota.largest * FIELD_BYTES;
      return withMessages(luaReply(slice.value, program.protocol, host.protocol, maxBytes), published);
    } catch (error) {
      return withMessages(this.lua.errorReply(error, source), published);
    }
  }

  /** The number of stored items that the script traverses, as far as known. */
  private get items(): number {
    const { overlay, quota } = this.run;
    return Math.min(Math.max(overlay.foundKeys, this.maxReplyItems, quota.largest), LIMITS.maxLongScriptKeys);
  }

  protected override get maxLuaBytes(): number {
    return this.bounds.bytes + DELIVERY_COPIES * this.largeBytes;
  }

  protected override get maxReplyBytes(): number {
    return LIMITS.maxTransactionBytes + this.largeBytes;
  }

  protected override hostFor(executor: Executor): ScriptHost {
    const materialize = (answer: Reply): Reply => {
      const reply = isLarge(answer) ? answer.whole() : answer;
      this.maxReplyItems = Math.max(this.maxReplyItems, lengthOf(reply));
      return reply;
    };
    this.maxReplyItems = 0;
    return {
      protocol: 2,
      log: this.engine.log,
      command: (words) => materialize(executor.execute(words)),
      *commandTimeSliced(words) {
        return materialize(yield* executor.executePaced(words));
      },
    };
  }

  protected override listMeter(): Meter {
    return {
      refusesLarge: true,
      onBytes: (bytes, fields) => {
        this.bytesLeft -= bytes + fields * FIELD_BYTES;
        if (this.bytesLeft < 0)
          throw new DcacheError('VALUE_TOO_LARGE', 'the commands process too much data at a time');
      },
      admitsWholeRead: () => false,
      onLargeElements: this.onLargeElements,
    };
  }

  protected override scriptMeter(): Meter {
    return {
      // This route stands in for a staged run, so a script must not see its limits as errors.
      refusesLarge: true,
      onBytes: (bytes, fields) => this.lua.interpreter.machine.step(workSteps(bytes, fields)),
      admitsWholeRead: (bytes, isString) => isString && this.admitsLargeString(bytes),
      onLargeElements: this.onLargeElements,
    };
  }

  /** A long script may read large strings, because one runs at a time, and its reply may be large. */
  private admitsLargeString(bytes: number): boolean {
    if (this.largeBytes + bytes > LIMITS.maxScriptLargeStringBytes) return false;
    this.largeBytes += bytes;
    this.lua.interpreter.machine.allow(DELIVERY_COPIES * bytes);
    return true;
  }

  /** Works like `admitsLargeString`, for any program. One that reads too much is stopped without any effect. */
  private readonly onLargeElements = (bytes: number): void => {
    this.largeBytes += bytes;
    if (this.largeBytes > LIMITS.maxProgramElementBytes) throw new DeliveryTooLarge();
    this.bytesLeft += DELIVERY_COPIES * bytes;
    this.lua.interpreter.machine.allow(DELIVERY_COPIES * bytes);
  };
}

function lengthOf(reply: Reply): number {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return 0;
  if (!('type' in reply)) return reply.length;
  return 'items' in reply ? reply.items.length : 'entries' in reply ? reply.entries.length : 0;
}

function fitsLogEntry({ unchanged, requests }: Effects): boolean {
  const bytes = requests.reduce(
    (sum, each) => sum + requestBytes(each),
    unchanged.reduce((sum, { key }) => sum + key.length, 0),
  );
  return (
    Math.max(unchanged.length, requests.length) <= LIMITS.maxLongScriptKeys &&
    bytes <= Math.max(LIMITS.maxHashChangeBytes, atomicLimitOf(requests))
  );
}
