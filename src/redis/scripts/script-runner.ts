/**
 * Runs programs on a private overlay of their keys, by the route that the caller chooses. The result is a reply, and the
 * requests that apply the program's effects; nothing is changed here. A script that raises an error keeps its earlier
 * effects, and one that is stopped has none.
 */
import { type Features, featuresOf, MIN_CLUSTER_VERSION } from '../../base/features.js';
import { LIMITS } from '../../base/limits.js';
import type { Paced } from '../../base/paced.js';
import type { Usage } from '../../base/retained-memory.js';
import type { RemoteKeys } from '../../core/store/overlay/overlay-key.js';
import { type ReadKey, TransactionOverlay } from '../../core/store/overlay/transaction-overlay.js';
import type { KeyRequest, Script, SeenKey } from '../../protocol/requests.js';
import type {
  SingleCommandResult,
  ScriptReply,
  ScriptEngine,
  ScriptKind,
  StagedProgram,
} from '../../core/store/scripts.js';
import type { ScriptedTransaction } from '../../protocol/programs.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import type { Command } from '../definition/command.js';
import { BranchCache } from '../executor/branch-cache.js';
import { executeSingle } from '../executor/single-command.js';
import type { ScriptLimits } from '../lua/machine.js';
import { programName, replacementsOf } from '../program/program-name.js';
import { textOf } from '../program/program.js';
import type { KnownSubscribers } from '../program/published.js';
import { checkSourceSize, MAX_COMPILED_BYTES } from './compiled-scripts.js';
import { compileErrorText, LuaRuntime } from './lua-runtime.js';
import { OneStepRun } from './one-step-run.js';
import { type EngineDeps, ProgramRun } from './program-run.js';
import type { ScriptLog } from './redis-library.js';
import { STAGED_LIMITS, type StagedLimits } from './staged-budget.js';
import { StagedRunner } from './staged-run.js';
import { InternalErrors } from '../../service/containment/internal-errors.js';

/** The branch cache limits only the number of its keys. */
const MAX_CACHED_KEY_BYTES = 1_024;

export class ScriptRunner implements ScriptEngine, EngineDeps {
  watch: KeyWatch | undefined;
  subscribers: KnownSubscribers | undefined;
  clusterId: () => string = () => '';
  features: () => Features = () => featuresOf(MIN_CLUSTER_VERSION);
  isExpiryPaused: () => boolean = () => false;
  stagedLimits: StagedLimits = STAGED_LIMITS;
  readonly table: ReadonlyMap<string, Command>;
  readonly log: ScriptLog;
  /** The node sets it. */
  errors = new InternalErrors();
  private readonly bounds: ScriptLimits;
  /** One-step runs share these. */
  private readonly lua = new LuaRuntime(false);
  private readonly overlay = new TransactionOverlay(() => this.isExpiryPaused());
  private readonly branchCache = new BranchCache();
  private readonly staged = new Set<StagedRunner>();

  /** @param bounds Limits a script that runs in one step. */
  constructor(
    table: ReadonlyMap<string, Command>,
    log: ScriptLog,
    bounds: ScriptLimits = { steps: LIMITS.maxScriptSteps, bytes: LIMITS.maxScriptMemoryBytes },
  ) {
    this.table = table;
    this.log = log;
    this.bounds = bounds;
  }

  get compiledUsage(): Usage {
    return this.lua.compiled.usage;
  }

  begin(read: ReadKey, nowMs: number, supportsCollections: boolean, remote?: RemoteKeys): void {
    if (remote !== undefined) this.lua.seed(remote.random);
    this.overlay.begin(read, nowMs, supportsCollections, remote);
  }

  run(script: Script, keys: readonly KeyRequest[], waitedMs?: number): ScriptReply {
    const run = new ProgramRun(this, this.overlay, waitedMs);
    return new OneStepRun(this, run, this.lua, this.bounds).answer(script, keys);
  }

  runSingle({ script, key }: ScriptedTransaction, read: ReadKey, nowMs: number): SingleCommandResult | undefined {
    return executeSingle(script, key, read, {
      table: this.table,
      nowMs,
      wantsEvents: this.watch?.wantsEvents === true,
      watch: this.watch,
      branchCache: script.readsOnly && key.length <= MAX_CACHED_KEY_BYTES ? this.branchCache : undefined,
    });
  }

  openStaged(script: Script, keys: readonly Uint8Array[], waitedMs?: number): StagedProgram {
    const runner = new StagedRunner(this, this.stagedLimits, script, keys, waitedMs);
    this.staged.add(runner);
    return {
      run: runner.run.bind(runner),
      resultIfKilled: () => runner.resultIfKilled(),
      release: () => void this.staged.delete(runner),
    };
  }

  commandOf(script: Script): string {
    return programName(script, this.table);
  }

  replacementsOf(script: Script): 'sets' | 'deletes' | undefined {
    return replacementsOf(script);
  }

  kill(kind: ScriptKind): boolean {
    return [...this.staged].filter((runner) => runner.tryKill(kind)).length > 0;
  }

  *precompile(source: string): Paced<void> {
    if (source.length <= MAX_COMPILED_BYTES) yield* this.lua.compiled.load(source);
  }

  *compileErrorOf(text: Uint8Array): Paced<string | undefined> {
    try {
      checkSourceSize(text);
      yield* (text.length <= MAX_COMPILED_BYTES ? this.lua : new LuaRuntime(false)).compiled.load(textOf(text));
      return undefined;
    } catch (error) {
      return compileErrorText(error);
    }
  }

  get seen(): readonly SeenKey[] {
    return this.overlay.seen;
  }

  changes(): readonly KeyRequest[] {
    return this.overlay.changes();
  }
}
