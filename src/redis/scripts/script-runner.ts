/**
 * Runs scripts on a private overlay of their keys. The result is a reply, and the requests that apply the script's
 * effects; nothing is changed here. A script that raises an error keeps its earlier effects, and one that is stopped
 * has none.
 */
import { randomInt } from 'node:crypto';
import { MalformedBytes } from '../../base/byte-reader.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields } from '../../base/log.js';
import { ITEMS_A_PIECE } from '../../base/paced.js';
import { FIRST_CLUSTER_VERSION } from '../../cluster/cluster-version.js';
import { type Features, featuresOf } from '../../compat/features.js';
import { library } from '../../lua/arguments.js';
import { Interpreter } from '../../lua/interpreter.js';
import { type Bounds, Stopped } from '../../lua/machine.js';
import { CompileError } from '../../lua/syntax.js';
import { LuaError, type LuaFunction, LuaTable, type Value } from '../../lua/values.js';
import { atomicLimitOf, writesLargeElements } from '../../store/atomic-limit.js';
import { transactionRefusal, withoutLastDeletes } from '../../store/commands/transaction.js';
import { nameOf } from '../../store/databases.js';
import type { RemoteKeys } from '../../store/overlay/overlay-key.js';
import { type ReadKey, TransactionOverlay } from '../../store/overlay/transaction-overlay.js';
import { requestBytes } from '../../store/request-sizes.js';
import type { KeyEvent, KeyRequest, Script, SeenKey } from '../../store/requests.js';
import {
  asLongProgram,
  type BuiltKeys,
  KeyNeeded,
  type LoneResult,
  type LongScript,
  type ScriptAnswer,
  type ScriptedTransaction,
  type ScriptEngine,
  type StagedProgram,
} from '../../store/scripts.js';
import type { KeyWatch } from '../../store/watch/key-watch.js';
import { ONE_PAGE_BYTES } from '../../types/counted-btree.js';
import { BranchCache } from '../exec/branch-cache.js';
import { type ListRun, runCommands, runCommandsTimeSliced } from '../exec/command-list.js';
import { type Command, CommandError, isTimeSliced, usesScatterGather } from '../exec/command.js';
import { DeliveryQuota, DeliveryTooLarge } from '../exec/delivery-quota.js';
import { Executor } from '../exec/executor.js';
import { executeLone, LoneBatch } from '../exec/lone-command.js';
import { registerFunctions } from '../functions/registration.js';
import { isLarge, type Reply } from '../resp/replies.js';
import { type Compiled, CompiledScripts, digestOf } from './compiled-scripts.js';
import { KeyLists } from './key-lists.js';
import { AnswerTooLong, errorText, luaReply } from './lua-replies.js';
import { MemoryClaim } from './memory-claim.js';
import { type BatchedProgram, decodeBatch, encodeBatchResults } from './program-batch.js';
import {
  type CommandList,
  decodeProgram,
  encodeLimitUnused,
  encodeReplies,
  isCommandList,
  NEEDS_SLICING,
  type Program,
  splitDeliveryLimit,
  textOf,
  TOO_MUCH_AT_ONCE,
} from './program.js';
import { type PublishedMessage, withMessages } from './published.js';
import { REDIS_CONSTANTS, redisLibrary, type ScriptHost, type ScriptLog } from './redis-library.js';
import { LIBRARY_SHEBANG } from './shebang.js';

/** The number of bytes that commands process per interpreter step. */
const BYTES_A_STEP = 128;
const FIELD_STEPS = 16;
/** The overhead charged for a field in a transaction, in addition to its bytes. */
const FIELD_BYTES = 96;
/** The factor by which a command list that has another way to run gives up sooner. */
const EARLY = 6;

/** The most bytes that one command of a script processes without time slicing: about 30,000 short elements. */
const MOST_BYTES_AT_ONCE = 256 * 1024;
/** A script that is stopped after touching this many keys or elements may be retried in time slices. */
const MANY_ITEMS = 200;
/** The budget per item of a time-sliced script: several times what BullMQ needs to remove a job. */
const ITEM_STEPS = 5_000;
const ITEM_BYTES = 2_048;
/** How many times a script may copy what its consumer commands deliver, and the large strings that it reads. */
const DELIVERY_COPIES = 4;
/** The size of a time slice: a few milliseconds. */
const STEPS_A_TURN = 100_000;
const KEYS_A_TURN = 4_096;

const TOO_MUCH: ScriptAnswer = { encodedReply: TOO_MUCH_AT_ONCE, isStopped: true };

/** Signals that a program has met a large element. A script cannot catch this. */
class NeedsSlicing extends Error {}

export class ScriptRunner implements ScriptEngine {
  /** The subscribers to key changes on this node. */
  watch: KeyWatch | undefined;
  /** Returns the cluster version as this node knows it, which decides the stored forms that are written. */
  clusterVersion: () => number = () => FIRST_CLUSTER_VERSION;
  /** The delivery quota and memory claim of the running request. */
  private quota = new DeliveryQuota();
  private claim = new MemoryClaim();
  /** The events of the running script; undefined while there are no subscribers. */
  private events: KeyEvent[] | undefined;
  private readonly table: ReadonlyMap<string, Command>;
  private readonly log: ScriptLog;
  private readonly bounds: Bounds;
  private readonly interpreter = new Interpreter(randomInt(2 ** 32));
  private readonly overlay = new TransactionOverlay();
  private readonly branchCache = new BranchCache();
  private nowMs = 0;
  /** Whether this runner is dedicated to one time-sliced script. */
  private isLong = false;
  private isHere: BuiltKeys = () => true;
  private readonly compiled = new CompiledScripts(this.interpreter);
  /** The largest number of items in a reply to a command of the running script. */
  private longestReply = 0;
  /** The total size of the large strings and elements that this runner's time-sliced program has carried or read. */
  private largeBytes = 0;
  /** The remaining budget of the running request: steps for scripts, and bytes for command lists. */
  private left = { steps: 0, bytes: 0 };
  private host: ScriptHost | undefined;
  /** The key lists of the running script, set once it has called KEYS. */
  private lists: KeyLists | undefined;

  /** @param table The commands that scripts may call. */
  constructor(
    table: ReadonlyMap<string, Command>,
    log: ScriptLog,
    bounds: Bounds = { steps: LIMITS.maxScriptSteps, bytes: LIMITS.maxScriptMemoryBytes },
  ) {
    this.table = table;
    this.log = log;
    this.bounds = bounds;
    const { machine } = this.interpreter;
    const functions = redisLibrary(() => {
      if (this.host === undefined) throw machine.error('no script is running');
      return this.host;
    });
    const api = library(machine, functions, REDIS_CONSTANTS);
    for (const name of ['redis', 'server']) this.interpreter.setGlobal(name, api);
  }

  begin(
    read: ReadKey,
    nowMs: number,
    isHere: BuiltKeys = () => true,
    knowsCollections = false,
    remote?: RemoteKeys,
  ): void {
    if (remote !== undefined) this.interpreter.random.seed(Math.floor(remote.random() * 2 ** 32));
    this.overlay.remote = remote;
    this.nowMs = nowMs;
    this.isHere = isHere;
    this.overlay.begin(read, nowMs, knowsCollections);
    this.overlay.allowsCompactTrees = this.features.compactTrees;
    this.overlay.allowsLargeElements = this.features.largeElements;
  }

  run(script: Script, keys: readonly KeyRequest[]): ScriptAnswer {
    const events = this.watch?.wantsEvents === true ? [] : undefined;
    this.events = events;
    this.lists = undefined;
    const answer = this.unlessWanting(this.endRequest(this.answerTo(script, keys)));
    return events === undefined ? answer : { ...answer, events };
  }

  /** Discards the result of a script that used key lists which were not available. */
  private unlessWanting(answer: ScriptAnswer): ScriptAnswer {
    const encodedReply = this.lists?.encodedReply;
    this.lists = undefined;
    return encodedReply === undefined ? answer : { encodedReply, isStopped: true };
  }

  private endRequest(answer: ScriptAnswer): ScriptAnswer {
    const { limit, isReached, largest } = this.quota;
    // A delivery limit that cut nothing short cannot have helped: the sender is told which one might.
    if (limit !== Infinity && !isReached) return { encodedReply: encodeLimitUnused(largest), isStopped: true };
    if (!this.claim.mayUseReserve || !this.features.deliveryLimits) return answer;
    const { encodedReply, isStopped, events } = answer;
    return { encodedReply, isStopped, events, mayUseReserve: true };
  }

  /** Resets the per-request accounting, and returns the request's program without the delivery limit. */
  private beginRequest(bytes: Uint8Array): Uint8Array {
    const { program, limit } = splitDeliveryLimit(bytes);
    this.quota = new DeliveryQuota(limit);
    this.claim = new MemoryClaim();
    return program;
  }

  private get features(): Features {
    return featuresOf(this.clusterVersion());
  }

  private answerTo(script: Script, keys: readonly KeyRequest[]): ScriptAnswer {
    const { readsOnly } = script;
    try {
      const program = this.beginRequest(script instanceof LoneBatch ? EMPTY_BYTES : script.program);
      this.left = { steps: this.bounds.steps, bytes: LIMITS.maxScriptMemoryBytes };
      if (script instanceof LoneBatch) {
        return this.runAll(script.commands, (command, i) => {
          this.overlay.nextScript();
          return this.repliesTo(command.list, command.readsOnly, [keys[script.places[i]!]!]);
        });
      }
      const batch = decodeBatch(program);
      if (batch === undefined) return this.runOne({ program, readsOnly }, keys);
      return this.runAll(batch, (each) => this.runBatched(each, readsOnly, keys));
    } catch (error) {
      return this.stoppedBy(error);
    }
  }

  private stoppedBy(error: unknown): ScriptAnswer {
    if (error instanceof MalformedBytes) return stopped(`the script cannot be read: ${error.message}`);
    if (error instanceof NeedsSlicing) return { encodedReply: NEEDS_SLICING, isStopped: true };
    const isOversized = error instanceof AnswerTooLong || error instanceof Stopped;
    if (error instanceof DeliveryTooLarge || (isOversized && this.quota.largest > 0)) return TOO_MUCH;
    if (error instanceof AnswerTooLong)
      return stopped(`the reply of the script exceeds ${LIMITS.maxTransactionBytes} bytes`);
    if (error instanceof Stopped) {
      return this.items >= MANY_ITEMS ? TOO_MUCH : stopped(`the script takes too much ${error.why} and was stopped`);
    }
    if (error instanceof KeyNeeded) throw error;
    if (error instanceof CommandError) return stopped(error.message);
    if (error instanceof RangeError) return stopped('the script takes too much memory and was stopped');
    // A defect, which is no reason to end: the same script would end the next node as well.
    if (this.overlay.remote?.isGuessing() !== true) this.log.error(errorFields(error), 'a script failed');
    return stopped('the script hit an internal error of the server');
  }

  /** The number of stored items that the script traverses, as far as known. */
  private get items(): number {
    return Math.min(Math.max(this.overlay.foundKeys, this.longestReply, this.quota.largest), LIMITS.maxLongScriptKeys);
  }

  openStaged({ program, readsOnly }: Script, keys: readonly Uint8Array[]): StagedProgram {
    const script = { program: asLongProgram(program), readsOnly };
    const declared = keys.map((key): KeyRequest => ({ type: 'get', key }));
    const { table, log, bounds, watch, clusterVersion } = this;
    return {
      *run(read, nowMs, remote, isHere) {
        const own = Object.assign(new ScriptRunner(table, log, bounds), { watch, clusterVersion });
        own.isLong = true;
        own.begin(read, nowMs, isHere, true, remote);
        own.events = watch?.wantsEvents === true ? [] : undefined;
        own.overlay.keepLittle();
        const answer = own.unlessWanting(own.endRequest(yield* own.inTurns(script, declared)));
        if (answer.isStopped) return { ...answer, writes: [], growth: [] };
        return { ...answer, writes: yield* own.overlay.changesTimeSliced(KEYS_A_TURN), growth: own.overlay.growth() };
      },
      end: () => undefined,
    };
  }

  beginLong(
    { script, requests }: ScriptedTransaction,
    read: ReadKey,
    nowMs: number,
    isHere?: BuiltKeys,
    remote?: RemoteKeys,
  ): LongScript {
    const { watch } = this;
    const own = new ScriptRunner(this.table, this.log, this.bounds);
    const { overlay } = own;
    own.watch = watch;
    own.clusterVersion = this.clusterVersion;
    own.isLong = true;
    own.begin(read, nowMs, isHere, true, remote);
    own.events = watch?.wantsEvents === true ? [] : undefined;
    overlay.keepLittle();
    let effects: ReturnType<LongScript['effects']> = { unchanged: [], requests: [] };
    const turns = (function* (): Generator<undefined, ScriptAnswer> {
      const answer = own.unlessWanting(own.endRequest(yield* own.inTurns(script, requests)));
      if (answer.isStopped) return answer;
      const changes = yield* overlay.changesTimeSliced(KEYS_A_TURN);
      effects = { requests: changes, unchanged: writesLargeElements(changes) ? overlay.seen : overlay.dependedOn };
      const isPlainList = isCommandList(script.program.subarray(1)) && own.quota.largest === 0;
      // The store would refuse the writes only after it has logged or planned them, which takes one long iteration.
      // Only the store knows the cost of a patch.
      const writes = isPlainList ? withoutLastDeletes(changes).filter(({ type }) => type !== 'overwrite') : [];
      if (transactionRefusal(writes, () => undefined, own.features.largeElements) !== undefined)
        return { encodedReply: encodeReplies('tooLarge'), isStopped: true };
      if (fitsAnEntry(effects)) return answer;
      return own.quota.largest > 1 ? TOO_MUCH : stopped('the script changes too many keys or bytes');
    })();
    const hear = (key: Uint8Array | undefined): void =>
      void (long.isOvertaken ||= key === undefined || overlay.hasSeen(key));
    const long = {
      isOvertaken: false,
      hasSeen: (key: Uint8Array) => overlay.hasSeen(key),
      effects: () => effects,
      end: () => unwatch?.(),
      step: () => (watch === undefined ? stopped('this node cannot run time-sliced scripts') : turns.next().value),
    };
    const unwatch = watch?.watchAll({ takers: 0, onChanged: (key) => void hear(key) });
    return long;
  }

  /**
   * Runs a script in time slices. Its budget grows with each item that it traverses and each large string that it
   * reads, so an endless loop is still stopped.
   */
  private *inTurns({ program, readsOnly }: Script, keys: readonly KeyRequest[]): Generator<undefined, ScriptAnswer> {
    const published: PublishedMessage[] = [];
    let [steps, bytes] = [this.bounds.steps, this.bounds.bytes];
    let reply: string;
    if (program.length > LIMITS.maxTransactionBytes) this.largeBytes = program.length;
    try {
      const decoded = decodeProgram(this.beginRequest(program.subarray(1)));
      if ('commands' in decoded) {
        this.left = { steps: this.bounds.steps, bytes: LIMITS.maxValueBytes + DELIVERY_COPIES * this.largeBytes };
        return yield* runCommandsTimeSliced(this.listRun(readsOnly, keys, 1), decoded);
      }
      const source = textOf(decoded.text);
      try {
        const { run, host, parameters } = this.prepare(decoded, source, readsOnly, keys, published);
        const turns = this.interpreter.runTimeSliced(run, this.boundsWith(this.bounds.steps), STEPS_A_TURN, parameters);
        let turn = turns.next();
        for (; turn.done !== true; turn = turns.next()) {
          [steps, bytes] = [steps - turn.value.steps, bytes - turn.value.bytes];
          const inputBytes = this.quota.bytes + this.largeBytes;
          if (steps + this.items * ITEM_STEPS + inputBytes < 0) throw new Stopped('time');
          if (bytes + this.items * ITEM_BYTES + DELIVERY_COPIES * inputBytes < 0) throw new Stopped('memory');
          yield;
        }
        const deliveredBytes = DELIVERY_COPIES * this.quota.bytes + this.quota.largest * FIELD_BYTES;
        reply = luaReply(
          turn.value,
          decoded.protocol,
          host.protocol,
          LIMITS.maxTransactionBytes + deliveredBytes + this.largeBytes,
        );
      } catch (error) {
        reply = this.errorReply(error, source);
      }
    } catch (error) {
      return this.stoppedBy(error);
    }
    return {
      encodedReply: withMessages(Buffer.from(reply, 'latin1'), published),
      events: this.events ?? [],
      isStopped: false,
    };
  }

  /** @param source The source of a script that arrived without its text. */
  private runOne({ program, readsOnly }: Script, keys: readonly KeyRequest[], source?: string): ScriptAnswer {
    this.overlay.nextScript();
    const decoded = decodeProgram(program);
    if ('commands' in decoded) return this.repliesTo(decoded, readsOnly, keys);
    const published: PublishedMessage[] = [];
    const reply = this.replyOf(decoded, source ?? textOf(decoded.text), readsOnly, keys, published);
    return { encodedReply: withMessages(Buffer.from(reply, 'latin1'), published), isStopped: false };
  }

  private runBatched(each: BatchedProgram, allRead: boolean, keys: readonly KeyRequest[]): ScriptAnswer {
    const { program, readsOnly, digest, places } = each;
    const source = this.compiled.sourceOf(digest);
    if (source === undefined && digest !== '') return stopped('the script is not cached on this node');
    const own = places.map((place) => keys[place]).filter((key) => key !== undefined);
    return this.runOne({ program, readsOnly: readsOnly || allRead }, own, source);
  }

  /** Runs a batch of scripts, which share the budget of a single script. */
  private runAll<Each>(batch: readonly Each[], run: (each: Each, index: number) => ScriptAnswer): ScriptAnswer {
    const all: Uint8Array[] = [];
    let bytes = 0;
    for (const each of batch) {
      const answer = this.unlessWanting(run(each, all.length));
      bytes += answer.encodedReply.length;
      if (answer.isStopped || bytes > LIMITS.maxTransactionBytes) return stopped('the scripts must be sent one by one');
      all.push(answer.encodedReply);
    }
    return { encodedReply: encodeBatchResults(all), isStopped: false };
  }

  runLone({ script, key }: ScriptedTransaction, read: ReadKey, nowMs: number): LoneResult | undefined {
    return executeLone(script, key, read, {
      table: this.table,
      nowMs,
      features: this.features,
      wantsEvents: this.watch?.wantsEvents === true,
      branchCache: script.readsOnly ? this.branchCache : undefined,
    });
  }

  faultOf(text: Uint8Array): string | undefined {
    try {
      this.compiled.get(textOf(text));
      return undefined;
    } catch (error) {
      if (error instanceof CompileError) return compileErrorText(error);
      if (error instanceof CommandError) return error.message;
      throw error;
    }
  }

  get seen(): readonly SeenKey[] {
    return this.overlay.seen;
  }

  changes(): readonly KeyRequest[] {
    return this.overlay.changes();
  }

  private repliesTo(list: CommandList<Buffer>, isReadOnly: boolean, keys: readonly KeyRequest[]): ScriptAnswer {
    // It can be done in turns instead, and so gives up early.
    const { commands, watched } = list;
    const hasOtherWay = commands.length === 1 && watched.length === 0 && canBeTimeSliced(this.table, commands[0] ?? []);
    return runCommands(this.listRun(isReadOnly, keys, hasOtherWay ? EARLY : 1), list);
  }

  /** @param weight The factor by which the bytes that the commands handle are charged. */
  private listRun(isReadOnly: boolean, keys: readonly KeyRequest[], weight: number): ListRun {
    const { table, overlay, nowMs, events, quota, watch } = this;
    const onBytes = (bytes: number, fields: number): void => {
      this.left.bytes -= weight * (bytes + fields * FIELD_BYTES);
      if (this.left.bytes < 0) throw new DcacheError('VALUE_TOO_LARGE', 'the commands process too much data at a time');
    };
    const executor = new Executor({
      table,
      overlay,
      nowMs,
      quota,
      indexesGroups: this.features.consumerIndexes,
      keys,
      scope: undefined,
      isReadOnly,
      refusesLarge: true,
      published: undefined,
      events,
      onWrite: this.claim.onListedWrite,
      onBytes,
      onLargeElements: this.onLargeElements,
      onPause: weight > 1 ? (): void => onBytes(0, ITEMS_A_PIECE) : undefined,
    });
    return {
      executor,
      watch,
      largeBytes: () => this.largeBytes,
      runScript: (script, declared) => this.runListedScript(script, declared),
    };
  }

  private runListedScript({ program: bytes, readsOnly }: Script, declared: readonly Uint8Array[]): Uint8Array {
    const program = decodeProgram(bytes);
    if ('commands' in program) throw new MalformedBytes('a list of commands contains another');
    const keys = declared.map((key): KeyRequest => ({ type: 'get', key }));
    const published: PublishedMessage[] = [];
    const reply = this.replyOf(program, textOf(program.text), readsOnly, keys, published);
    if (this.lists === undefined) return withMessages(Buffer.from(reply, 'latin1'), published);
    this.lists = undefined;
    throw new CommandError('after WATCH a script cannot call KEYS');
  }

  private replyOf(
    program: Program,
    source: string,
    readsOnly: boolean,
    keys: readonly KeyRequest[],
    messages: PublishedMessage[],
  ): string {
    const { interpreter } = this;
    try {
      const { run, host, parameters } = this.prepare(program, source, readsOnly, keys, messages);
      try {
        return luaReply(
          interpreter.run(run, this.boundsWith(this.left.steps), parameters),
          program.protocol,
          host.protocol,
          LIMITS.maxTransactionBytes + this.largeBytes,
        );
      } finally {
        this.left.steps = interpreter.machine.stepsLeft;
      }
    } catch (error) {
      return this.errorReply(error, source);
    }
  }

  /**
   * Gives a script its keys, its arguments and its commands.
   * @throws CompileError, CommandError
   */
  private prepare(
    { args, mayPublish, scope }: Program,
    source: string,
    readsOnly: boolean,
    keys: readonly KeyRequest[],
    messages: PublishedMessage[],
  ): { readonly run: LuaFunction; readonly host: ScriptHost; readonly parameters: readonly Value[] } {
    const { table, overlay, nowMs, interpreter, isHere, events } = this;
    const isFunction = source.startsWith(LIBRARY_SHEBANG);
    const { run, flags } = isFunction
      ? this.functionOf(source, textOf(args[0] ?? EMPTY_BYTES))
      : this.compiled.get(source);
    const declaredKeys = keys.slice(0, scope?.declared);
    const executor = new Executor({
      table,
      overlay,
      nowMs,
      quota: this.quota,
      indexesGroups: this.features.consumerIndexes,
      keys: declaredKeys,
      scope: scope && {
        database: scope.database,
        isCluster: scope.isCluster,
        prefixes: scope.prefixes,
        isHere,
        lists: () => (this.lists ??= new KeyLists(scope, overlay)),
      },
      isReadOnly: readsOnly || flags?.includes('no-writes') === true,
      refusesLarge: false,
      refusesNewCommands: !this.features.valkey9Commands,
      published: mayPublish === true ? messages : undefined,
      events,
      onWrite: this.claim.forScript(flags),
      onBytes: (bytes, fields) => {
        interpreter.machine.step(bytes / BYTES_A_STEP + fields * FIELD_STEPS);
        // One large element cannot be divided.
        bytesOfCommand += Math.min(bytes, fields * ONE_PAGE_BYTES);
        if (bytesOfCommand > MOST_BYTES_AT_ONCE && scope !== undefined && !this.isLong) this.maybeGiveUp(name);
      },
      admitsLargeString: (bytes) => scope !== undefined && this.admitsLargeString(bytes),
      onLargeElements: this.onLargeElements,
      onPause: undefined,
    });
    let [name, bytesOfCommand] = [EMPTY_BYTES, 0];
    const whole = (answer: Reply): Reply => {
      const reply = isLarge(answer) ? answer.whole() : answer;
      this.longestReply = Math.max(this.longestReply, lengthOf(reply));
      return reply;
    };
    this.longestReply = 0;
    this.host = {
      protocol: 2,
      log: this.log,
      command: (words) => {
        name = words[0] ?? EMPTY_BYTES;
        bytesOfCommand = 0;
        return whole(executor.execute(words));
      },
      *commandTimeSliced(words) {
        return whole(yield* executor.executePaced(words));
      },
    };
    const names = declaredKeys.map(({ key }) => textOf(nameOf(key)));
    for (const { place, name: unstorable } of scope?.unstorable ?? []) names.splice(place, 0, textOf(unstorable));
    const tables = [new LuaTable(names), new LuaTable((isFunction ? args.slice(1) : args).map(textOf))];
    interpreter.setGlobal('KEYS', isFunction ? undefined : tables[0]);
    interpreter.setGlobal('ARGV', isFunction ? undefined : tables[1]);
    return { run, host: this.host, parameters: isFunction ? tables : [] };
  }

  private functionOf(source: string, name: string): Compiled {
    const { interpreter, bounds } = this;
    const found = registerFunctions(interpreter, this.compiled.get(source).run, bounds).get(name.toLowerCase());
    this.left.steps -= bounds.steps - interpreter.machine.stepsLeft;
    if (found === undefined) throw new CommandError('ERR Function not found');
    return { run: found.callback, flags: found.flags };
  }

  /**
   * Called when a script's command traverses much of a collection. If the command can be time-sliced, the script is
   * restarted in that mode.
   * @throws Stopped
   */
  private maybeGiveUp(name: Uint8Array): void {
    if (isTimeSliced(this.table.get(textOf(name).toLowerCase()))) this.restartTimeSliced();
  }

  /**
   * Only a time-sliced script reads a large string: one runs at a time, and its reply may be large.
   * @throws Stopped
   */
  private admitsLargeString(bytes: number): boolean {
    if (this.largeBytes + bytes > LIMITS.maxScriptLargeStringBytes) return false;
    if (!this.isLong) this.restartTimeSliced();
    this.largeBytes += bytes;
    this.interpreter.machine.allow(DELIVERY_COPIES * bytes);
    return true;
  }

  /** Works like `admitsLargeString`, for any program. One that reads too much is stopped without any effect. */
  private readonly onLargeElements = (bytes: number): void => {
    if (!this.isLong) throw new NeedsSlicing();
    this.largeBytes += bytes;
    if (this.largeBytes > LIMITS.maxProgramElementBytes) throw new DeliveryTooLarge();
    this.left.bytes += DELIVERY_COPIES * bytes;
    this.interpreter.machine.allow(DELIVERY_COPIES * bytes);
  };

  /** Returns the bounds of a script, which may copy its large arguments. */
  private boundsWith(steps: number): Bounds {
    return { steps, bytes: this.bounds.bytes + DELIVERY_COPIES * this.largeBytes };
  }

  private restartTimeSliced(): never {
    this.longestReply = Math.max(this.longestReply, MANY_ITEMS);
    throw new Stopped('time');
  }

  private errorReply(error: unknown, source: string): string {
    if (error instanceof CommandError) return errorText(error.message);
    if (error instanceof CompileError) return errorText(compileErrorText(error));
    if (!(error instanceof LuaError)) throw error;
    return errorText(
      `${messageOf(error.value, this.interpreter)} script: ${digestOf(source)}, on @user_script:${error.line}.`,
    );
  }
}

/** Returns whether a command has a non-atomic or time-sliced fallback, matching exec/command-call.ts. */
function canBeTimeSliced(table: ReadonlyMap<string, Command>, [name]: readonly Uint8Array[]): boolean {
  const command = table.get(textOf(name ?? EMPTY_BYTES));
  return usesScatterGather(command) || isTimeSliced(command);
}

function lengthOf(reply: Reply): number {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return 0;
  if (!('type' in reply)) return reply.length;
  return 'items' in reply ? reply.items.length : 'entries' in reply ? reply.entries.length : 0;
}

function fitsAnEntry({ unchanged, requests }: ReturnType<LongScript['effects']>): boolean {
  const bytes = requests.reduce(
    (sum, each) => sum + requestBytes(each),
    unchanged.reduce((sum, { key }) => sum + key.length, 0),
  );
  return (
    Math.max(unchanged.length, requests.length) <= LIMITS.maxLongScriptKeys &&
    bytes <= Math.max(LIMITS.maxHashChangeBytes, atomicLimitOf(requests))
  );
}

function stopped(why: string): ScriptAnswer {
  return { encodedReply: Buffer.from(errorText(`ERR ${why}; nothing was changed`), 'latin1'), isStopped: true };
}

function compileErrorText({ message }: CompileError): string {
  return `ERR Error compiling script (new function): ${message}`;
}

function messageOf(value: Value, { machine }: Interpreter): string {
  const message = value instanceof LuaTable ? value.get('err') : undefined;
  return typeof message === 'string' ? message : `ERR ${machine.textOf(value)}`;
}
