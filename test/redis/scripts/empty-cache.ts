/** Runs scripts on an initially empty cache that the test owns. */
import { DcacheError } from '../../../src/base/errors.js';
import { featuresOf } from '../../../src/base/features.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { finished } from '../../../src/base/paced.js';
import type { RemoteKeys } from '../../../src/core/store/overlay/overlay-key.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { isWrite, type KeyRequest, type KvRequest, type Script } from '../../../src/protocol/requests.js';
import type { ScriptReply } from '../../../src/core/store/scripts.js';
import { isScripted, isStaged, type ScriptedTransaction } from '../../../src/protocol/programs.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import { splitStagedProgram } from '../../../src/protocol/staged-program.js';
import { KeyEventBuffer } from '../../../src/core/store/watch/key-event-buffer.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { isWatchOfMiss } from '../../../src/core/store/watch/watched-misses.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import type { ScriptLimits } from '../../../src/redis/lua/machine.js';
import { encodeProgram, type ScriptScope } from '../../../src/redis/program/program.js';
import { withoutReports } from '../../../src/redis/requests/program-request.js';
import type { Protocol } from '../../../src/redis/resp/replies.js';
import { ScriptRunner } from '../../../src/redis/scripts/script-runner.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { applyBatch } from '../../support/apply-batch.js';
import { newestStore } from '../../support/newest-formats.js';
import { seededRandom } from '../../support/seeds.js';
import { databasesOf } from '../../support/store-databases.js';

export interface Call {
  readonly keys?: readonly string[];
  readonly args?: readonly string[];
  readonly protocol?: Protocol;
  readonly readsOnly?: boolean;
  /** The partition in which it may use undeclared keys. */
  readonly scope?: Partial<ScriptScope>;
}

const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

/** Builds the request for a script, as the Redis port does. */
export function scripted(
  text: string,
  { keys = [], args = [], protocol = 2, readsOnly = false, scope }: Call = {},
): ScriptedTransaction {
  const requests: KeyRequest[] = keys.map((key) => ({ type: 'get', key: latin1(key) }));
  const wide = scope && { scope: { database: 0, isCluster: false, declared: keys.length, prefixes: [], ...scope } };
  const program = encodeProgram({ text: latin1(text), args: args.map(latin1), protocol, ...wide });
  const key = requests[0]?.key ?? new Uint8Array();
  return { type: 'transaction', key, unchanged: [], requests, script: { program, readsOnly } };
}

/** The reply of a script, as text. */
export function replyOf(reply: KvReply | undefined): string {
  return reply?.type === 'transaction'
    ? Buffer.from(withoutReports(reply.encodedReply ?? new Uint8Array())).toString('latin1')
    : `${reply?.type}`;
}

const LOCAL_KEYS: RemoteKeys = {
  random: seededRandom(),
  isGuessing: () => false,
  areColocated: () => true,
  skewOf: () => 0,
  consumersOf: () => 0,
};

export class EmptyCache {
  readonly store: SegmentKvStore;
  readonly engine: ScriptRunner;
  nowMs = 1_000_000;
  /** The number of pauses that staged programs have made. */
  pauses = 0;
  private readonly watch: KeyWatch;

  constructor(bounds?: ScriptLimits, watch = new KeyWatch()) {
    this.watch = watch;
    this.store = newestStore({ keyEvents: new KeyEventBuffer(watch) });
    this.engine =
      bounds === undefined
        ? new NodeScripts(NULL_LOGGER, watch).engine
        : new ScriptRunner(COMMANDS, NULL_LOGGER, bounds);
    this.engine.features = () => featuresOf(NEWEST_CLUSTER_VERSION);
  }

  /** Runs a script, applies its effects, and returns its reply. */
  run(text: string, call: Call = {}): string {
    const { encodedReply } = this.executeScripted(scripted(text, call));
    return Buffer.from(withoutReports(encodedReply)).toString('latin1');
  }

  /** Runs a script as the primary of its keys does. */
  answer(request: KvRequest): KvReply {
    if (isScripted(request))
      return { type: 'transaction', replies: [], encodedReply: this.executeScripted(request).encodedReply };
    if (isWrite(request)) return this.store.apply(request);
    const reply = this.store.read(request, this.nowMs);
    return isWatchOfMiss(request) ? this.watch.misses.answer(request.key, reply, '') : reply;
  }

  private executeScripted(request: ScriptedTransaction): { readonly encodedReply: Uint8Array } {
    const { store, engine, nowMs } = this;
    const { requests } = request;
    store.advanceTime(nowMs);
    if (isStaged(request)) return this.runStaged(request.script);
    engine.begin((part) => store.read(part, nowMs), nowMs, true);
    const { encodedReply, isStopped } = engine.run(request.script, requests);
    const effects = { unchanged: engine.seen, requests: engine.changes() };
    if (!isStopped && effects.unchanged.length > 0) {
      const key = requests[0]?.key ?? new Uint8Array();
      const reply = store.apply({ type: 'transaction', key, ...effects });
      if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
      if (reply.type !== 'transaction' || reply.replies === null) throw new Error('its keys are as it has seen them');
    }
    return { encodedReply };
  }

  /** Runs, stages and applies a batch as a Raft leader does, but at once and so without locks. */
  private runStaged({ program: bytes, readsOnly }: Script): ScriptReply {
    const { store, nowMs } = this;
    const { keys, program } = finished(splitStagedProgram(bytes));
    const staged = this.engine.openStaged({ program, readsOnly }, keys);
    const slices = staged.run((part) => store.read(part, nowMs), nowMs, {
      ...LOCAL_KEYS,
      databases: databasesOf(store, nowMs),
    });
    let slice = slices.next();
    for (; slice.done !== true; slice = slices.next()) this.pauses++;
    staged.release();
    if (slice.value.writes.length + slice.value.cleared.length > 0) applyBatch(store, slice.value, nowMs);
    return slice.value;
  }

  get(key: string): string | null {
    const reply = this.store.read({ type: 'get', key: latin1(key) }, this.nowMs);
    return reply.type === 'get' && reply.value !== null ? Buffer.from(reply.value).toString('latin1') : null;
  }

  set(key: string, value: string): void {
    this.run("redis.call('SET', KEYS[1], ARGV[1])", { keys: [key], args: [value] });
  }
}
