/**
 * Runs the programs of one request within one event-loop iteration. A run that exceeds its budget is stopped without
 * any effect, and its sender repeats it as a staged batch.
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import type { KeyRequest, Script } from '../../protocol/requests.js';
import type { ScriptReply } from '../../core/store/scripts.js';
import { type ListRun, runCommands } from '../executor/command-list.js';
import { DeclaredKeys } from '../executor/declared-keys.js';
import { Executor } from '../executor/executor.js';
import type { Meter } from '../executor/meter.js';
import { type ScriptLimits, ScriptAborted } from '../lua/machine.js';
import {
  type CommandList,
  decodeProgram,
  type Program,
  isFullStoreRetry,
  textOf,
  LazyProgram,
} from '../program/program.js';
import { type BatchedProgram, decodeBatch, encodeBatchResults, LazyBatch } from '../program/program-batch.js';
import { type PublishedMessage, withMessages } from '../program/published.js';
import type { Reply } from '../resp/replies.js';
import { ReplyTooLarge, luaReply } from './lua-replies.js';
import type { EntryPoint, LuaRuntime } from './lua-runtime.js';
import { type EngineDeps, keyText, type ProgramRun, abortedResult, TOO_LARGE, withUnstorable } from './program-run.js';
import { type ScriptHost, workSteps } from './redis-library.js';

/** A command list is charged for a field as for this many bytes, so that it handles about 30,000. */
const FIELD_BYTES = 576;
/** The share of the step limit after which a script gives up, so that little work is lost. */
const STEP_LIMIT_RATIO = 0.5;
const MAX_COMMAND_ARGS = 16_384;
/** A command that handles more costs more than a round trip, so batching it would only make other clients wait. */
const MAX_BATCHED_FIELDS = 256;

/** Signals that a program is too large for one step. A script cannot catch this. */
class NeedsStaging extends Error {}

function needsStaging(): never {
  throw new NeedsStaging();
}

export class OneStepRun {
  private readonly engine: EngineDeps;
  private readonly run: ProgramRun;
  private readonly lua: LuaRuntime;
  private readonly bounds: ScriptLimits;
  /** The remaining budget of the request: steps for scripts, and bytes for command lists. */
  private stepsLeft: number;
  private bytesLeft: number = LIMITS.maxScriptMemoryBytes;

  constructor(engine: EngineDeps, run: ProgramRun, lua: LuaRuntime, bounds: ScriptLimits) {
    this.engine = engine;
    this.run = run;
    this.lua = lua;
    this.bounds = bounds;
    this.stepsLeft = STEP_LIMIT_RATIO * bounds.steps;
  }

  /** @throws KeyNeeded */
  answer(script: Script, requests: readonly KeyRequest[]): ScriptReply {
    try {
      return this.run.finishReply(
        this.runRequest(
          script,
          requests.map(({ key }) => key),
        ),
      );
    } catch (error) {
      return this.run.finishReply(this.abortResult(error));
    }
  }

  private abortResult(error: unknown): ScriptReply {
    const isTooLarge =
      error instanceof NeedsStaging ||
      error instanceof ScriptAborted ||
      error instanceof ReplyTooLarge ||
      (error instanceof DcacheError && error.code === 'VALUE_TOO_LARGE');
    return isTooLarge ? TOO_LARGE : this.run.failure(error);
  }

  private runRequest(script: Script, keys: readonly Uint8Array[]): ScriptReply {
    const { readsOnly } = script;
    if (script instanceof LazyProgram) return this.runOne(script, readsOnly, keys);
    if (script instanceof LazyBatch) return this.runAll(script.programs, readsOnly, keys);
    const { program } = script;
    if (isFullStoreRetry(program)) return TOO_LARGE;
    const batch = decodeBatch(program);
    if (batch === undefined) return this.runOne({ program, readsOnly }, readsOnly, keys);
    return this.runAll(batch, readsOnly, keys);
  }

  /** @param source The source of a script that arrived without its text. */
  private runOne(script: Script, readsOnly: boolean, keys: readonly Uint8Array[], source?: string): ScriptReply {
    this.run.overlay.nextScript();
    const decoded = script instanceof LazyProgram ? script.decoded : decodeProgram(script.program);
    if ('commands' in decoded) return runCommands(this.listRun(decoded, readsOnly, keys), decoded);
    return { encodedReply: this.runScript(decoded, source ?? textOf(decoded.text), readsOnly, keys), isStopped: false };
  }

  private runBatched(each: BatchedProgram, allRead: boolean, keys: readonly Uint8Array[]): ScriptReply {
    const { script, digest, indexes } = each;
    const source = this.lua.compiled.sourceOf(digest);
    if (source === undefined && digest !== '') return abortedResult('the script is not cached on this node');
    const own = indexes.map((index) => keys[index]).filter((key) => key !== undefined);
    return this.runOne(script, script.readsOnly || allRead, own, source);
  }

  /** Runs a batch of programs, which share the budget of a single one. */
  private runAll(batch: readonly BatchedProgram[], allRead: boolean, keys: readonly Uint8Array[]): ScriptReply {
    const all: Uint8Array[] = [];
    let bytes = 0;
    for (const each of batch) {
      const { bytesLeft } = this;
      const answer = this.runBatched(each, allRead, keys);
      bytes += answer.encodedReply.length;
      // Commands on several keys are barriers on their connection, so they keep their order when they are sent again.
      const isExpensive = each.indexes.length > 1 && bytesLeft - this.bytesLeft > MAX_BATCHED_FIELDS * FIELD_BYTES;
      if (answer.isStopped || (isExpensive && each !== batch.at(-1)) || bytes > LIMITS.maxTransactionBytes)
        return abortedResult('the scripts must be sent one by one');
      all.push(answer.encodedReply);
    }
    return { encodedReply: encodeBatchResults(all), isStopped: false };
  }

  private listRun(list: CommandList, readsOnly: boolean, keys: readonly Uint8Array[]): ListRun {
    const access = { declared: new DeclaredKeys(keys), readsOnly };
    return {
      executor: new Executor(this.run.listDeps(access, this.listMeter(list), list.commands.length)),
      watch: this.engine.watch,
      runScript: (script, declared) => {
        const program = decodeProgram(script.program);
        if ('commands' in program) throw new MalformedBytes('a list of commands contains another');
        return this.runScript(program, textOf(program.text), script.readsOnly, declared);
      },
    };
  }

  private runScript(program: Program, source: string, readsOnly: boolean, keys: readonly Uint8Array[]): Uint8Array {
    const { interpreter } = this.lua;
    const published: PublishedMessage[] = [];
    try {
      const { entry, host } = this.prepare(program, source, readsOnly, keys, published);
      try {
        const value = interpreter.run(entry.run, { steps: this.stepsLeft, bytes: this.bounds.bytes }, entry.parameters);
        return withMessages(luaReply(value, program.protocol, host.protocol, LIMITS.maxTransactionBytes), published);
      } finally {
        this.stepsLeft = interpreter.machine.stepsLeft;
      }
    } catch (error) {
      return withMessages(this.lua.errorReply(error, source), published);
    }
  }

  /** Gives a script its keys, its arguments and its commands. */
  private prepare(
    program: Program,
    source: string,
    readsOnly: boolean,
    keys: readonly Uint8Array[],
    published: PublishedMessage[],
  ): { readonly entry: EntryPoint; readonly host: ScriptHost } {
    if (source.length > LIMITS.maxOneStepScriptBytes && !this.lua.compiled.has(source)) needsStaging();
    const declared = new DeclaredKeys(
      keys.length === program.scope?.declared ? keys : keys.slice(0, program.scope?.declared),
    );
    const names = withUnstorable(declared.all.map(keyText), program);
    const entry = this.lua.enter(source, names, program.args.map(textOf), this.bounds);
    this.stepsLeft -= entry.loadSteps;
    const deps = this.run.scriptDeps(program, entry.flags, { declared, readsOnly }, this.scriptMeter(), published);
    return { entry, host: (this.lua.host = this.hostFor(new Executor(deps))) };
  }

  private hostFor(executor: Executor): ScriptHost {
    return {
      protocol: 2,
      log: this.engine.log,
      command: (words): Reply => executor.execute(words),
      commandTimeSliced: needsStaging,
    };
  }

  private listMeter({ commands }: CommandList): Meter {
    for (const { length } of commands) if (length > MAX_COMMAND_ARGS) needsStaging();
    return this.meterOf((bytes, fields) => {
      if ((this.bytesLeft -= bytes + fields * FIELD_BYTES) < 0) needsStaging();
    });
  }

  private scriptMeter(): Meter {
    const { machine } = this.lua.interpreter;
    return this.meterOf((bytes, fields) => machine.step(workSteps(bytes, fields)));
  }

  private meterOf(onBytes: Meter['onBytes']): Meter {
    const { usage } = this.run.overlay;
    return {
      // The staged run finds out whether the limit was one of this route, or a real error.
      refusesLarge: true,
      onBytes,
      onWholeRead: needsStaging,
      onLargeElements: needsStaging,
      onPause: () => onBytes(0, ITEMS_PER_SLICE),
      onCommandEnd() {
        if (usage.writtenKeys > THRESHOLDS.scriptWrittenKeys || usage.writtenFields > THRESHOLDS.scriptWrittenFields)
          needsStaging();
      },
    };
  }
}
