/** Runs programs on one store of raft mode, in one step or as staged batches whose keys all count as remote. */
import { PIECE_SIZES } from '../../src/actors/data/piece-sizes.js';
import { snapshotOf, type SnapshotReader } from '../../src/actors/locked-keys/key-snapshots.js';
import type { KeySource } from '../../src/actors/staged/key-source.js';
import { runStaged, type StagedRunDeps, withKeyOverhead } from '../../src/actors/staged/run-staged.js';
import { assert } from '../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../src/base/bytes.js';
import { NULL_LOGGER } from '../../src/base/log.js';
import { finished } from '../../src/base/paced.js';
import type { LoggedWrite } from '../../src/core/store/log/logged-writes.js';
import { decodeWriteBatch, encodeWriteBatch } from '../../src/core/store/log/write-batch.js';
import { type MemoryRules, NO_LIMIT } from '../../src/core/store/reclaim/memory-limiter.js';
import type { WriteReply } from '../../src/protocol/replies.js';
import { isWrite, type Script } from '../../src/protocol/requests.js';
import type { ScriptEngine, StagedProgram } from '../../src/core/store/scripts.js';
import { SegmentKvStore } from '../../src/core/store/segment-kv-store.js';
import type { PlannedPiece } from '../../src/core/store/staged/pieces.js';
import { planBatch, type StepSizes } from '../../src/core/store/staged/plan-batch.js';
import { KeyWatch } from '../../src/core/store/watch/key-watch.js';
import { encodeProgram } from '../../src/redis/program/program.js';
import { withoutReports } from '../../src/redis/requests/program-request.js';
import { NodeScripts } from '../../src/redis/server/node-scripts.js';
import { stepsOf } from './apply-batch.js';
import { NEWEST_RULES } from './newest-formats.js';

export const START_MS = 1_000_000;

export interface StagedCost {
  runs: number;
  fetches: number;
  fetchedBytes: number;
}

export class StagedStore {
  store = new SegmentKvStore();
  /** What the last staged program has cost. */
  cost: StagedCost = { runs: 0, fetches: 0, fetchedBytes: 0 };
  /** Is called whenever a program waits for data. */
  onFetch = (): unknown => undefined;
  claim: StagedRunDeps['claim'] = { onUsage: () => undefined };
  readonly engine = new NodeScripts(NULL_LOGGER, new KeyWatch()).engine;

  constructor(rules: MemoryRules = NO_LIMIT) {
    this.store.onFounded('staged');
    this.store.setMemoryRules({ ...NEWEST_RULES, ...rules });
    this.store.advanceTime(START_MS);
  }

  /** Runs a Lua script in one step, and returns its encoded reply. */
  runInOneStep(text: string): string {
    const { engine, store } = this;
    engine.begin((request) => store.read(request, store.timeMs), store.timeMs, true);
    const { encodedReply, isStopped } = engine.run(scriptOf(text), []);
    assert(!isStopped, 'the script fits one step');
    for (const write of engine.changes()) if (isWrite(write)) store.apply(write);
    return toLatin1(withoutReports(encodedReply));
  }

  /** Runs a Lua script as a batch to its end, and returns its encoded reply. */
  async run(text: string): Promise<string> {
    const { reply, pieces } = await this.plan(text, PIECE_SIZES);
    for (const write of this.entriesOf(pieces)) this.log(write);
    return reply;
  }

  async plan(
    text: string,
    sizes: StepSizes,
  ): Promise<{ readonly reply: string; readonly pieces: readonly PlannedPiece[] }> {
    const cost = (this.cost = { runs: 0, fetches: 0, fetchedBytes: 0 });
    const openStaged: ScriptEngine['openStaged'] = (script, keys) => {
      const program = this.engine.openStaged(script, keys);
      const run: StagedProgram['run'] = (...all) => {
        cost.runs++;
        return program.run(...all);
      };
      return { ...program, run };
    };
    const terms = { declared: [], seed: 1, wallMs: () => this.store.timeMs, horizonMs: 0 };
    const outcome = await runStaged({
      ...terms,
      engine: { openStaged },
      source: this.source(),
      claim: this.claim,
      script: scriptOf(text),
    });
    const growthBytes = [...outcome.growth].reduce((sum, { bytes }) => sum + withKeyOverhead(bytes), 0);
    const { pieces } = finished(planBatch({ ...outcome, events: [], growthBytes, mayUseReserve: false }, sizes));
    return {
      reply: toLatin1(withoutReports(outcome.encodedReply)),
      pieces: [...pieces],
    };
  }

  /** Yields the writes of a batch. Each must be logged before the next is taken. */
  *entriesOf(pieces: readonly PlannedPiece[], commits = true): Generator<LoggedWrite, void> {
    for (const piece of pieces) yield { type: 'stage', batch: '1.1', piece };
    yield { type: 'resolve', batch: '1.1', commits };
    yield* stepsOf(() => this.store, '1.1');
  }

  /** Applies a write after it has been through the encoding of the log. */
  log(write: LoggedWrite): WriteReply | undefined {
    const entry = encodeWriteBatch({ timeMs: 0, memoryRules: undefined, readMarks: [], writes: [write] });
    return decodeWriteBatch(entry).writes.map((each) => this.store.apply(each))[0];
  }

  restartFromSnapshot(): void {
    const snapshot = this.store.snapshot();
    this.store = new SegmentKvStore();
    const restore = this.store.startRestore();
    for (const piece of snapshot.pieces()) restore.write(piece);
    restore.finish();
    snapshot.release();
  }

  private source(): KeySource {
    const { store, cost } = this;
    const reader: SnapshotReader = {
      read: (read, atMs) => store.read(read, atMs),
      recordsNeeded: () => [],
      refersToLostData: () => false,
    };
    const terms = { nowMs: store.timeMs, maxBytes: 1_024, consumers: 0 };
    return {
      areColocated: () => true,
      skewOf: () => 0,
      isLocal: () => false,
      absenceOf: () => undefined,
      slots: undefined,
      lockDatabase: () => Promise.resolve(),
      read: (request) => Promise.resolve(store.read(request, store.timeMs)),
      tryLock: () => undefined,
      tryRead: () => undefined,
      pause: () => Promise.resolve(),
      fetch: (reads, receiver) => {
        cost.fetches++;
        this.onFetch();
        for (const read of reads) {
          if (read.type === 'inspect') receiver.onLocked(read.key, snapshotOf(reader, read.key, terms) ?? null);
          else {
            const reply = store.read(read, store.timeMs);
            assert(reply.type === 'get', 'a part of a value can be read');
            cost.fetchedBytes += reply.value?.length ?? 0;
            receiver.onValue(read, reply);
          }
        }
        return Promise.resolve();
      },
    };
  }
}

function scriptOf(text: string): Script {
  const scope = { database: 0, isCluster: false, declared: 0, prefixes: [] };
  const source = fromLatin1(`local r = redis.call ${text}`);
  return { program: encodeProgram({ text: source, args: [], protocol: 2, scope }), readsOnly: false };
}
