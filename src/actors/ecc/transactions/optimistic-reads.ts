/**
 * Runs read-only programs at the node that was asked, with one message per node and round, and without locks or any
 * other state at the primaries (docs/internals/transactions.md, I96).
 *
 * All nodes but one are read, then that one, the *pivot*, and then the others confirm that nothing has changed. The
 * program thus sees the state at the moment of the pivot's read. Anything unusual leaves it to the coordinator.
 * The programs of one event-loop iteration share their messages, but succeed or fail separately.
 */
import type { ByteWriter } from '../../../base/byte-writer.js';
import { DcacheError, isFatalFailure } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { Metrics } from '../../../base/metrics.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { detach } from '../../../base/scheduling/detach.js';
import { CLOCK_TOLERANCE_MS } from '../../../core/store/log/log-clock.js';
import type { ScriptEngine } from '../../../core/store/scripts.js';
import type { ScriptedTransaction } from '../../../protocol/programs.js';
import type { FoundValue } from '../../../protocol/requests.js';
import type { PendingRequest } from '../../data/pending-request.js';
import { FetchedKeys } from '../../locked-keys/fetched-keys.js';
import { type KeySnapshot, readSnapshot, writeSnapshot } from '../../locked-keys/key-snapshots.js';
import { AttemptQueue } from './attempt-queue.js';
import { beginResponse, type MessageOf, NO_TOKEN, requestWith } from './messages.js';
import { exchange, type PartitionRoutes } from './transaction-deps.js';

const TIMEOUT_MS = 1_000;
/** How long a node whose message has failed is left out, so that it delays no programs with other keys. */
const BACKOFF_MS = 2_000;
/** Only a single program makes a larger batch. */
const MAX_BATCH_BYTES = 64 * 1024;
/** A response of this size includes no further values. */
const MAX_RESPONSE_BYTES = 0.75 * LIMITS.maxTransactionBytes;
/** The usual size of a stamp and a snapshot without its content. */
const ENTRY_BYTES = 32;

/** It differs after any change to its key. No two primaries have the same partition and epoch. */
export interface Stamp {
  readonly partition: number;
  readonly epoch: number;
  readonly changeIndex: number;
}

/** The fast path of the partition that owns a key. */
export interface StampedReader {
  readonly hasLease: boolean;
  /** Returns undefined if a read of the key would have to wait. */
  tryStamp(key: Uint8Array): Stamp | undefined;
  /** Returns null for a missing key, and undefined for one that needs the slow path. */
  trySnapshot(key: Uint8Array, maxBytes: number): KeySnapshot | null | undefined;
}

export interface OptimisticReadsDeps {
  readonly self: NodeId;
  readonly routes: PartitionRoutes;
  readonly engine: ScriptEngine;
  readonly scheduler: Scheduler;
  readonly metrics: Metrics;
  readonly wallMs: () => number;
  /** Returns undefined while the key has no primary, or its reads must wait. */
  readonly primaryOf: (key: Uint8Array) => NodeId | undefined;
  readonly readerOf: (key: Uint8Array) => StampedReader | undefined;
  /** Sends a request to its coordinator. */
  readonly fallBack: (pending: PendingRequest) => void;
}

interface KeyRead {
  readonly key: Uint8Array;
  /** Undefined unless every round so far has succeeded. */
  stamp: Stamp | undefined;
  snapshot: KeySnapshot | undefined;
}

interface Program {
  readonly pending: PendingRequest;
  readonly request: ScriptedTransaction;
  readonly reads: readonly KeyRead[];
}

interface Batch {
  readonly programs: Program[];
  keys: number;
  bytes: number;
}

type Round = 'read' | 'confirm';
type NodeReads = readonly [NodeId, readonly KeyRead[]];

export class OptimisticReads {
  private readonly deps: OptimisticReadsDeps;
  /** The queues bound the values in flight. */
  private readonly narrow = new AttemptQueue(16);
  private readonly wide = new AttemptQueue(4);
  /** The batch that further programs may join. */
  private open: Batch | undefined;
  private readonly failedAtMs = new Map<NodeId, number>();
  private runs = 0;

  constructor(deps: OptimisticReadsDeps) {
    this.deps = deps;
  }

  submit(pending: PendingRequest, request: ScriptedTransaction): void {
    const reads = request.requests.map(({ key }) => unread(key));
    const { open } = this;
    const fits =
      open &&
      open.keys + reads.length <= THRESHOLDS.optimisticBatchKeys &&
      open.bytes + pending.bytes <= MAX_BATCH_BYTES;
    const batch = (this.open = fits ? open : { programs: [], keys: 0, bytes: 0 });
    pending.setQueued(true);
    batch.keys += reads.length;
    batch.bytes += pending.bytes;
    if (batch.programs.push({ pending, request, reads }) > 1) return;
    detach(this.complete(batch), (error) => {
      if (this.open === batch) this.open = undefined;
      for (const program of batch.programs) program.pending.interrupt(error);
    });
  }

  /** Answers a message of another node. */
  respondTo({ type, keys }: MessageOf<Round>): ByteWriter {
    const reads = keys.map(unread);
    const stamps = this.readLocally(type, reads);
    const response = beginResponse('yes').varint(Math.floor(this.deps.wallMs()));
    // Growing step by step would copy the values several times.
    if (type === 'read') response.reserve(reads.reduce((sum, { snapshot }) => sum + snapshotBytes(snapshot), 0));
    reads.forEach(({ snapshot }, i) => {
      const stamp = stamps[i];
      if (stamp === undefined) return void response.uint8(0);
      response.uint8(1).varint(stamp.partition).varint(stamp.epoch).varint(stamp.changeIndex);
      if (type === 'read') writeSnapshot(response, snapshot);
    });
    return response;
  }

  private async complete(batch: Batch): Promise<void> {
    const { scheduler } = this.deps;
    const queue = batch.keys > THRESHOLDS.optimisticBatchKeys ? this.wide : this.narrow;
    await (queue.enter() ?? new Promise<void>((resolve) => scheduler.nextIteration(resolve)));
    try {
      if (!scheduler.work.hasTime()) await this.nextTurn(batch.programs[0]!);
      if (this.open === batch) this.open = undefined;
      for (const { pending } of batch.programs) pending.setQueued(false);
      await this.attempt(batch.programs.filter(({ pending }) => !pending.settled));
    } finally {
      queue.leave();
    }
  }

  private async attempt(programs: readonly Program[]): Promise<void> {
    const { self, scheduler, metrics, fallBack } = this.deps;
    const all = this.byNode(programs);
    // A remote pivot saves a round trip if it is the only remote node, and costs one otherwise.
    const remote = all.filter(([node]) => node !== self);
    const pivot = remote.length === 1 ? remote : all.filter(([node]) => node === self);
    const others = all.filter((each) => each !== pivot[0]);
    for (const nodes of [others, pivot]) await this.askAll('read', nodes);
    const confirmed = this.askAll(
      'confirm',
      others.filter(([, reads]) => reads.some(isStamped)),
    );
    const results: (readonly [Program, () => Uint8Array])[] = [];
    const runAll = async (): Promise<void> => {
      for (const program of programs) {
        if (!scheduler.work.hasTime()) await this.nextTurn(program);
        const result = program.reads.every(isStamped) ? this.resultOf(program) : undefined;
        if (result === undefined) fallBack(program.pending);
        else results.push([program, result]);
      }
    };
    await Promise.all([confirmed, runAll()]);
    for (const [program, result] of results) {
      const { pending, reads } = program;
      if (!scheduler.work.hasTime()) await this.nextTurn(program);
      if (pending.settled) continue;
      if (reads.every(isStamped)) {
        metrics.counter('transactions', { kind: 'read' }).add();
        pending.done({ type: 'transaction', replies: [], encodedReply: result() });
      } else fallBack(pending);
    }
  }

  private byNode(programs: readonly Program[]): readonly NodeReads[] {
    const all = new Map<NodeId, KeyRead[]>();
    for (const { reads } of programs) {
      for (const read of reads) {
        const node = this.deps.primaryOf(read.key);
        if (node !== undefined && all.get(node)?.push(read) === undefined) all.set(node, [read]);
      }
    }
    for (const [node, atMs] of this.failedAtMs) {
      if (this.deps.scheduler.nowMs() < atMs + BACKOFF_MS) all.delete(node);
      else this.failedAtMs.delete(node);
    }
    return [...all];
  }

  private askAll(round: Round, nodes: readonly NodeReads[]): Promise<unknown> {
    const askOne = async ([node, reads]: NodeReads): Promise<void> => {
      const stamps = node === this.deps.self ? this.readLocally(round, reads) : await this.ask(round, node, reads);
      reads.forEach(
        (read, i) => (read.stamp = round === 'read' || isSame(read.stamp, stamps[i]) ? stamps[i] : undefined),
      );
    };
    return nodes.length === 1 ? askOne(nodes[0]!) : Promise.all(nodes.map(askOne));
  }

  /** Works like `readLocally`, at the primary of the first key. */
  private async ask(type: Round, node: NodeId, reads: readonly KeyRead[]): Promise<readonly (Stamp | undefined)[]> {
    const { routes, wallMs } = this.deps;
    const [keys, sentAtMs] = [reads.map(({ key }) => key), wallMs()];
    const response = await exchange(routes, requestWith({ type, id: '', token: NO_TOKEN, keys }, keys[0]!), TIMEOUT_MS);
    if (response instanceof DcacheError && isFatalFailure(response)) throw response;
    if (response instanceof DcacheError) this.failedAtMs.set(node, this.deps.scheduler.nowMs());
    if (response instanceof DcacheError || response.verdict !== 'yes') return [];
    const { body } = response;
    // Only the coordinator converts expiry times (I43 e).
    const ownerMs = body.varint();
    if (ownerMs < sentAtMs - CLOCK_TOLERANCE_MS || ownerMs > wallMs() + CLOCK_TOLERANCE_MS) return [];
    return reads.map((read) => {
      if (body.uint8() === 0) return undefined;
      const stamp = { partition: body.varint(), epoch: body.varint(), changeIndex: body.varint() };
      if (type === 'read') read.snapshot = readSnapshot(body);
      return stamp;
    });
  }

  /** Returns the stamps of one moment, and sets the snapshots in the first round. Leases are checked last (I4 e). */
  private readLocally(round: Round, reads: readonly KeyRead[]): readonly (Stamp | undefined)[] {
    const readers = new Set<StampedReader>();
    let bytes = 0;
    const stamps = reads.map((read) => {
      const reader = this.deps.readerOf(read.key);
      if (reader === undefined) return undefined;
      readers.add(reader);
      const stamp = reader.tryStamp(read.key);
      if (stamp === undefined || round === 'confirm') return stamp;
      const snapshot = reader.trySnapshot(read.key, bytes < MAX_RESPONSE_BYTES ? THRESHOLDS.optimisticValueBytes : 0);
      read.snapshot = snapshot ?? undefined;
      bytes += snapshot?.content.length ?? 0;
      return snapshot === undefined ? undefined : stamp;
    });
    return [...readers].every(({ hasLease }) => hasLease) ? stamps : [];
  }

  /** Works like `run`. An MGET may keep its snapshots (I220), so it gets them only once they are confirmed. */
  private resultOf(program: Program): (() => Uint8Array) | undefined {
    const { script } = program.request;
    if (script.replyToValues !== undefined) return () => script.replyToValues!(program.reads.map(foundValueOf));
    const encodedReply = this.run(program);
    return encodedReply && (() => encodedReply);
  }

  /** Returns undefined if the program needs more than its snapshots, or than one step. */
  private run({ request: { script, requests }, reads }: Program): Uint8Array | undefined {
    const { engine, wallMs } = this.deps;
    const keys = new FetchedKeys();
    for (const { key, snapshot } of reads) keys.onFound(key, snapshot);
    const nowMs = Math.floor(wallMs());
    engine.begin(keys.read, nowMs, true, keys.asRemote(nowMs * 1024 + (++this.runs % 1024)));
    const { encodedReply, isStopped } = engine.run(script, requests);
    // Even a read may remove expired fields.
    return isStopped || keys.hasMisses || engine.changes().length > 0 ? undefined : encodedReply;
  }

  private async nextTurn({ pending, request }: Program): Promise<void> {
    const { scheduler, engine } = this.deps;
    pending.setQueued(true);
    await new Promise<void>((resolve) => scheduler.work.enqueue(engine.commandOf(request.script), resolve));
    pending.setQueued(false);
  }
}

function unread(key: Uint8Array): KeyRead {
  return { key, stamp: undefined, snapshot: undefined };
}

function snapshotBytes(snapshot: KeySnapshot | undefined): number {
  return ENTRY_BYTES + (snapshot?.content.length ?? 0);
}

function foundValueOf({ snapshot }: KeyRead): FoundValue {
  if (snapshot === undefined) return 'missing';
  const { of, as, version, valueBytes: bytes, isWhole, content } = snapshot;
  return (of ?? as) === undefined ? { version, bytes, content: isWhole ? content : undefined } : 'other-type';
}

function isStamped({ stamp }: KeyRead): boolean {
  return stamp !== undefined;
}

function isSame(a: Stamp | undefined, b: Stamp | undefined): boolean {
  return a?.partition === b?.partition && a?.epoch === b?.epoch && a?.changeIndex === b?.changeIndex;
}
