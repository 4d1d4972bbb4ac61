/**
 * Batches the commands and scripts of one connection that wait for an earlier one, which takes a replication round
 * trip. A batch forms one log entry: a transaction of the store if all its commands are direct, and otherwise one
 * request whose programs run on one overlay (program/program-batch.ts).
 */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { assert } from '../../base/assert.js';
import { bytesEqual, EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { isRefusal } from '../../protocol/bulk-sets.js';
import type { Script } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import { isRenewal } from '../../service/renewals.js';
import type { QueuedCommand, RedisClient } from '../client/redis-client.js';
import { type Batch, keepsOrderWhenForwarded, SMALL_WRITE_BYTES } from '../ordering/connection-order.js';
import type { AccessKind } from '../ordering/write-order.js';
import { textOf } from '../program/program.js';
import { decodeBatchResults, LazyBatch } from '../program/program-batch.js';
import { requestsOf } from '../requests/direct-command.js';
import { runDirectTransaction } from '../requests/direct-transaction.js';
import { encodedReplyOf, requestFor } from '../requests/program-request.js';
import type { Reply } from '../resp/replies.js';
import type { Tier } from './plan-route.js';

/** A command or script that may be batched. */
export interface BatchedCall {
  /** At least one key. The first one routes the request. */
  readonly keys: readonly Uint8Array[];
  /** Whether it uses only its first key, so that requests for other keys may overtake it. */
  readonly usesOneKey: boolean;
  readonly kind: AccessKind;
  /** The number of arguments, each of which may be an element to add or remove. */
  readonly words: number;
  readonly bytes: number;
  readonly tier: Tier;
  /** The digest of a script, as in `BatchedProgram`. Undefined for a command. */
  readonly digest?: string;
  /** Set for a direct command. */
  readonly direct?: QueuedCommand | undefined;
  script(isBatched: boolean): Script;
  /** Converts its encoded result in a batch into the reply. */
  replyOf(encodedReply: Uint8Array): Reply;
  /** Executes it outside a batch. It keeps its position in the connection's ordering until it completes. */
  runUnbatched(ask: Ask): Promise<Reply>;
}

interface KeyedProgram {
  readonly keys: readonly Uint8Array[];
  readonly script: Script;
}

interface Waiting {
  readonly call: BatchedCall;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

/** The limits of a batch, which amount to a few milliseconds of work for job-queue scripts. */
const MAX_SCRIPTS = 64;
const MAX_ARGS = 1_000;
const MAX_BYTES = LIMITS.maxTransactionBytes / 4;
/** Each of these counts with the whole value, so a batch of them easily exceeds the limit and is then sent one by one. */
const REWRITING_COMMANDS: ReadonlySet<string> = new Set(['append', 'setrange']);

export function runBatched(client: RedisClient, call: BatchedCall): Promise<Reply> {
  const { requests, node } = client;
  const { keys, kind } = call;
  const [first] = keys;
  assert(first !== undefined, 'a call has a key');
  const key = call.usesOneKey ? first : undefined;
  if (call.tier === 'staged') {
    const work = (ask: Ask): Promise<Reply> => call.runUnbatched(ask);
    return key === undefined ? requests.runAsBarrier(work) : requests.change(key, kind, work);
  }
  return new Promise((resolve, reject) => {
    const waiting: Waiting = { call, resolve, reject };
    const isSpanning = keys.length > 1 && !node.service.areColocated(keys);
    const add = (last: Batch): boolean =>
      last instanceof CallBatch &&
      ((isSpanning && last.isSpanning) ||
        bytesEqual(last.key, first) ||
        node.service.areColocated([last.key, first])) &&
      last.add(waiting);
    if (requests.tryJoin(key, kind, add)) return;
    const batch = new CallBatch(first, isSpanning, client);
    batch.add(waiting);
    // In raft mode the writes behind a program would otherwise wait for a second round trip.
    requests.enqueueBatch(key, kind, batch, kind !== 'read' && requests.isSingleLog);
  });
}

/** A script that is named by its digest needs the form of a batch, and so does a write that would lose its order. */
function needsBatch({ call: { digest = '', direct } }: Waiting): boolean {
  if (direct === undefined) return digest !== '';
  return !requestsOf(direct.command, direct.args).every(keepsOrderWhenForwarded);
}

class CallBatch implements Batch {
  readonly key: Uint8Array;
  /** Whether its first call spans hash slots, so that other such calls can share its two-phase commit. */
  readonly isSpanning: boolean;
  private readonly client: RedisClient;
  private all: readonly Waiting[] = NO_ITEMS;
  private bytes = 0;
  private words = 0;
  private scripts = 0;
  private rewrites = 0;
  private hasData = false;
  /** Whether a call may have to wait for blocked clients (I56), and with it the data that a later push refers to. */
  private mayHitReservation = false;
  /** The commands, as long as all are direct. */
  private direct: QueuedCommand[] | undefined = [];

  constructor(key: Uint8Array, isSpanning: boolean, client: RedisClient) {
    this.key = key;
    this.isSpanning = isSpanning;
    this.client = client;
  }

  get mayBeReordered(): boolean {
    if (this.bytes > SMALL_WRITE_BYTES || (this.rewrites > 0 && this.all.length > 1)) return true;
    if ((this.hasData && this.mayHitReservation) || this.splitsRenewal) return true;
    return this.direct === undefined && this.client.requests.isSingleLog;
  }

  private get isLoneRenewal(): boolean {
    return this.direct?.length === 1 && this.direct[0]?.command.name === 'getex';
  }

  /** I152 b: at the Redis Cluster port this node is the primary, which needs no second step. */
  private get splitsRenewal(): boolean {
    const { mode, serverMode, renewals } = this.client.node;
    return this.isLoneRenewal && mode === 'ecc' && serverMode !== 'cluster' && renewals.shouldSplit;
  }

  /** Returns false if the batch is full. */
  add(waiting: Waiting): boolean {
    const { bytes, words, digest, direct, kind } = waiting.call;
    const { length } = this.all;
    const isFull = length === THRESHOLDS.batchCalls || this.scripts === MAX_SCRIPTS;
    if (isFull || (length > 0 && (this.bytes + bytes > MAX_BYTES || this.words + words > MAX_ARGS))) return false;
    this.bytes += bytes;
    this.words += words;
    this.hasData ||= kind === 'data';
    this.mayHitReservation ||= direct === undefined && (kind === 'pop' || kind === 'read');
    if (digest !== undefined) this.scripts++;
    if (direct !== undefined && REWRITING_COMMANDS.has(direct.command.name)) this.rewrites++;
    if (direct === undefined) this.direct = undefined;
    else this.direct?.push(direct);
    this.all = appended(this.all, waiting);
    return true;
  }

  run(ask: Ask): Promise<void> {
    // A write that has left its lane would be overtaken.
    const mayWait = this.mayBeReordered || this.all.every(({ call }) => call.kind === 'read');
    return mayWait ? this.whenRoom(() => this.send(ask)) : this.send(ask);
  }

  /** Delays the work while the connection has too many unread replies (I68 h). */
  private whenRoom(work: () => Promise<void>): Promise<void> {
    const { client } = this;
    return client.connection.isFull ? client.inTurn(() => Promise.resolve()).then(work) : work();
  }

  private send(ask: Ask): Promise<void> {
    const { all } = this;
    const { renewals, service } = this.client.node;
    if (this.splitsRenewal)
      return this.runEach((request) => (isRenewal(request) ? renewals.execute(request, ask) : ask(request)));
    if (this.bytes > LIMITS.maxTransactionBytes || (all.length === 1 && !all.some(needsBatch)))
      return this.runEach(ask);
    const sent: Promise<readonly Reply[] | string | undefined> =
      this.direct === undefined ? this.sendPrograms(ask) : runDirectTransaction(ask, this.direct, [], service.activity);
    // A batch without replies has had no effect.
    return sent.then(
      (replies) => {
        if (typeof replies !== 'object') return this.runEach(ask);
        if (this.isLoneRenewal && replies[0] instanceof Uint8Array) renewals.observe(replies[0].length);
        return replies.forEach((reply, i) => all[i]?.resolve(reply));
      },
      (error: unknown) => {
        if (error instanceof DcacheError && isRefusal(error)) return this.runEach(ask);
        throw error;
      },
    );
  }

  fail(error: unknown): void {
    for (const { reject } of this.all) reject(error);
  }

  /** Sends the calls one by one. */
  private runEach(ask: Ask, from = 0): Promise<void> {
    const { call, resolve, reject } = this.all[from]!;
    const isUnwanted = call.kind === 'read' && this.client.connection.isGone;
    const done = isUnwanted ? Promise.resolve(resolve(null)) : call.runUnbatched(ask).then(resolve, reject);
    return from + 1 === this.all.length ? done : done.then(() => this.whenRoom(() => this.runEach(ask, from + 1)));
  }

  private sendPrograms(ask: Ask): Promise<readonly Reply[] | undefined> {
    const { keys, script } = this.asProgram();
    return ask(requestFor(keys, script)).then((answer) => {
      const results = decodeBatchResults(encodedReplyOf(answer));
      return results && this.all.map(({ call }, i) => call.replyOf(results[i] ?? EMPTY_BYTES));
    });
  }

  private asProgram(): KeyedProgram {
    const { all } = this;
    const keys: Uint8Array[] = [];
    const known = all.length > 1 ? new Map<string, number>() : undefined;
    const indexOf = (key: Uint8Array): number => {
      if (known === undefined) return keys.push(key) - 1;
      const name = textOf(key);
      const index = known.get(name) ?? keys.push(key) - 1;
      known.set(name, index);
      return index;
    };
    const programs = all.map(({ call }) => ({
      script: call.script(true),
      digest: call.digest ?? '',
      indexes: call.keys.map(indexOf),
    }));
    return { keys, script: new LazyBatch(programs, keys) };
  }
}
