/**
 * Runs a program of any size in time slices, on an overlay and a Lua state of its own
 * (docs/internals/staged-batches.md). The caller locks the keys, and may run the program several times.
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import { concatBytes } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced, mapPaced, type Paced } from '../../base/paced.js';
import { seedOfCluster, SipKeyHash } from '../../core/store/index/key-hash.js';
import type { RemoteKeys } from '../../core/store/overlay/overlay-key.js';
import { type ReadKey, TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import type { Script } from '../../protocol/requests.js';
import type { ScriptReply, ScriptKind, StagedResult } from '../../core/store/scripts.js';
import { inBucketOrder } from '../../core/store/staged/bucket-order.js';
import { PIPELINE_HINT } from '../definition/error-replies.js';
import { isReservedForWaiters, isUnchanged } from '../executor/command-list.js';
import { DeclaredKeys } from '../executor/declared-keys.js';
import { LimitExceeded } from '../executor/meter.js';
import { StagedExecutor } from '../executor/staged-executor.js';
import { type ScriptLimits, ScriptAborted } from '../lua/machine.js';
import { flushedHeader, splitClientScope } from '../program/client-scope.js';
import {
  decodeProgramPaced,
  type EncodedList,
  encodeReplies,
  decodeListedScript,
  type Program,
  readCommand,
  repliesHeader,
  textOf,
} from '../program/program.js';
import { type PublishedMessage, writeMessages } from '../program/published.js';
import { PacedOutput } from '../resp/paced-output.js';
import type { Reply } from '../resp/replies.js';
import { checkSourceSize } from './compiled-scripts.js';
import { errorText, LuaReplyEncoder } from './lua-replies.js';
import { LuaRuntime } from './lua-runtime.js';
import { textsOf } from './lua-values.js';
import { type Access, type EngineDeps, keyText, ProgramRun, abortedResult, withUnstorable } from './program-run.js';
import type { ScriptHost } from './redis-library.js';
import { LIBRARY_SHEBANG } from './shebang.js';
import { StagedBudget, type StagedLimits, STEPS_PER_SLICE } from './staged-budget.js';

/** Limits what a script does where it cannot pause, as in a metamethod. */
const SLICE_LIMITS: ScriptLimits = { steps: LIMITS.maxScriptSteps, bytes: LIMITS.maxAtomicBytes };

const KILLED: ScriptReply = {
  encodedReply: Buffer.from(errorText('ERR Script killed by user with SCRIPT KILL...')),
  isStopped: true,
};

/** The state of one run. */
interface Attempt {
  readonly run: ProgramRun;
  readonly budget: StagedBudget;
  readonly remote: RemoteKeys;
}

export class StagedRunner {
  private readonly engine: EngineDeps;
  private readonly limits: StagedLimits;
  private readonly script: Script;
  private readonly declared: DeclaredKeys;
  private readonly waitedMs: number | undefined;
  /** These are created by the first run that needs them. */
  private decoded: Program | EncodedList | undefined;
  private lua: LuaRuntime | undefined;
  /** The kind of the script that ran last. It is undefined once a run has a result that may be committed as it is. */
  private killable: ScriptKind | undefined;
  private isKilled = false;

  constructor(
    engine: EngineDeps,
    limits: StagedLimits,
    script: Script,
    keys: readonly Uint8Array[],
    waitedMs?: number,
  ) {
    this.waitedMs = waitedMs;
    this.engine = engine;
    this.limits = limits;
    this.script = script;
    this.declared = new DeclaredKeys(keys);
  }

  /** Stops this run at its next pause, and all later runs. Returns false unless a script of this kind is running. */
  tryKill(kind: ScriptKind): boolean {
    if (this.killable !== kind) return false;
    return (this.isKilled = true);
  }

  resultIfKilled(): StagedResult | undefined {
    return this.isKilled ? withoutEffects(KILLED) : undefined;
  }

  /** See `StagedProgram`. */
  *run(read: ReadKey, nowMs: number, remote: RemoteKeys): Paced<StagedResult> {
    const overlay = new TransactionOverlay(this.engine.isExpiryPaused);
    overlay.begin(read, nowMs, true, remote);
    overlay.minimizeState();
    const run = new ProgramRun(this.engine, overlay, this.waitedMs);
    const budget = new StagedBudget(this.limits, overlay);
    const slices = this.resultOf({ run, budget, remote });
    try {
      while (!this.isKilled) {
        budget.beginSlice();
        const { value: result } = slices.next();
        if (result !== undefined) {
          if (!remote.isGuessing()) this.killable = undefined;
          return result;
        }
        remote.onUsage?.(budget.heldBytes);
        yield;
      }
      return withoutEffects(KILLED);
    } catch (error) {
      const isTransaction = this.decoded !== undefined && 'count' in this.decoded && this.decoded.count > 1;
      return withoutEffects(abortResult(run, error, isTransaction ? PIPELINE_HINT : undefined));
    }
  }

  private *resultOf(attempt: Attempt): Paced<StagedResult> {
    const { run } = attempt;
    const access: Access = { declared: this.declared, readsOnly: this.script.readsOnly };
    const { scope, program } = splitClientScope(this.script.program);
    run.client = scope;
    const decoded = (this.decoded ??= yield* decodeProgramPaced(program));
    const output = yield* 'text' in decoded
      ? this.runScript(attempt, decoded, access)
      : this.runList(attempt, decoded, access);
    const encodedReply = yield* output.join(concatBytes([run.lookupsHeader(), flushedHeader(run.overlay.cleared)]));
    const answer = run.finishReply({ encodedReply, isStopped: false }, true);
    if (answer.isStopped) return withoutEffects(answer);
    const { overlay } = run;
    const writes = yield* inBucketOrder(
      yield* overlay.changesPaced(),
      new SipKeyHash(seedOfCluster(this.engine.clusterId())),
    );
    return { ...answer, writes, cleared: overlay.cleared, growth: { [Symbol.iterator]: () => overlay.growth() } };
  }

  private *runList(attempt: Attempt, list: EncodedList, access: Access): Paced<PacedOutput> {
    const { run, budget } = attempt;
    budget.checkItems('commands', list.count);
    yield* access.declared.index();
    const executor = new StagedExecutor(run.listDeps(access, budget, list.count));
    const output = outputFor(budget);
    if (yield* isOutdated(executor, list)) {
      output.bytes(encodeReplies('changed'));
      return output;
    }
    output.bytes(repliesHeader(list.count));
    const reader = list.open();
    for (let left = list.count; left > 0; left--) {
      const words = yield* readCommand(reader);
      const listed = decodeListedScript(words);
      const reply = yield* listed === undefined
        ? executor.executePaced(words)
        : this.runListedScript(attempt, listed.script, listed.keys);
      yield* output.lengthAndReply(reply, list.protocol);
      if (budget.isPauseDue) yield;
    }
    return output;
  }

  private *runListedScript(attempt: Attempt, script: Script, keys: readonly Uint8Array[]): Paced<Reply> {
    const program = yield* decodeProgramPaced(script.program);
    if (!('text' in program)) throw new MalformedBytes('a list of commands contains another');
    const output = yield* this.runScript(attempt, program, {
      declared: new DeclaredKeys(keys),
      readsOnly: script.readsOnly,
    });
    return { type: 'encoded', bytes: yield* output.join() };
  }

  private *runScript(attempt: Attempt, program: Program, access: Access): Paced<PacedOutput> {
    const { run, budget, remote } = attempt;
    const lua = (this.lua ??= new LuaRuntime(true));
    const { machine } = lua.interpreter;
    const source = textOf(program.text);
    const published: PublishedMessage[] = [];
    const output = outputFor(budget);
    this.killable = source.startsWith(LIBRARY_SHEBANG) ? 'function' : 'script';
    lua.seed(remote.random);
    machine.onAllocation = (bytes) => budget.checkMemory(bytes);
    try {
      checkSourceSize(source);
      yield* lua.compiled.load(source);
      if (source.length > LIMITS.maxOneStepScriptBytes) yield* this.engine.precompile(source);
      const declared = new DeclaredKeys(access.declared.all.slice(0, program.scope?.declared));
      const names = withUnstorable(yield* mapPaced(declared.all, keyText), program);
      const entry = lua.enter(source, names, yield* textsOf(program.args), SLICE_LIMITS);
      const executor = new StagedExecutor(
        run.scriptDeps(program, entry.flags, { ...access, declared }, budget, published),
      );
      const host = (lua.host = this.hostFor(executor, budget, lua));
      const slices = lua.interpreter.runTimeSliced(entry.run, SLICE_LIMITS, STEPS_PER_SLICE, entry.parameters);
      let slice = slices.next();
      for (; slice.done !== true; slice = slices.next()) yield;
      budget.steps += entry.loadSteps;
      yield* writeMessages(output, published);
      const encoder = new LuaReplyEncoder(slice.value, program.protocol, host.protocol, Infinity);
      while (!encoder.isDone) yield* output.longText(encoder.next());
    } catch (error) {
      const reply = lua.errorReply(error, source);
      yield* writeMessages(output, published);
      output.bytes(reply);
    }
    // A list may consist of many scripts that are too short to pause.
    budget.steps += Math.max(0, SLICE_LIMITS.steps - machine.stepsLeft);
    budget.onBytes(source.length, program.args.length);
    return output;
  }

  private hostFor(executor: StagedExecutor, budget: StagedBudget, { interpreter }: LuaRuntime): ScriptHost {
    return {
      protocol: 2,
      log: this.engine.log,
      command(words) {
        const before = budget.steps;
        const reply = executor.execute(words);
        interpreter.machine.step(budget.steps - before);
        return reply;
      },
      *commandTimeSliced(words) {
        const reply = yield* executor.executePaced(words);
        if (budget.isPauseDue) yield;
        return reply;
      },
    };
  }
}

function outputFor(budget: StagedBudget): PacedOutput {
  return new PacedOutput((bytes) => budget.checkBytes('returns', bytes));
}

function* isOutdated(executor: StagedExecutor, { watched, yields = [] }: EncodedList): Paced<boolean> {
  yield* executor.prefetch([...(yield* mapPaced(watched, ({ key }) => key)), ...yields]);
  let hasChanged = false;
  // All keys are read, so that one run finds every miss.
  yield* forEachPaced(watched, (seen) => (hasChanged = !isUnchanged(executor, seen) || hasChanged));
  return hasChanged || isReservedForWaiters({ executor, watch: undefined }, yields);
}

function abortResult(run: ProgramRun, error: unknown, limitHint: string | undefined): ScriptReply {
  if (error instanceof LimitExceeded) return abortedResult(error.message, limitHint);
  if (!(error instanceof ScriptAborted)) return run.failure(error);
  const where = error.reason === 'time' ? ' in a metamethod or library call, where it cannot pause,' : '';
  return abortedResult(`the script takes too much ${error.reason}${where} and was stopped`);
}

function withoutEffects({ encodedReply }: ScriptReply): StagedResult {
  return { encodedReply, isStopped: true, writes: [], cleared: [], growth: [] };
}
