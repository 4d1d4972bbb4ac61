/**
 * Runs one attempt of a staged batch at the primary of its home partition (docs/internals/staged-batches.md). It is a
 * two-phase commit in which locking and preparing take many messages, and home is a participant like any other.
 */
import { assert } from '../../../base/assert.js';
import type { ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { DcacheError } from '../../../base/errors.js';
import { groupsOf } from '../../../base/groups.js';
import { LIMITS } from '../../../base/limits.js';
import { forEachPaced, type Paced } from '../../../base/paced.js';
import { inSlices } from '../../../base/scheduling/slices.js';
import { keyInSlot, type SlotRange } from '../../../base/slots.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import { partitionsOf } from '../../../core/cluster/map/slot-table.js';
import { NO_EFFECTS } from '../../../core/store/log/effects.js';
import type { DatabasePart } from '../../../core/store/overlay/locked-databases.js';
import { setOfDatabase, slotsOfDatabase } from '../../../protocol/databases.js';
import type { KvReply, ReadReply } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { GetRequest, KeyRequest } from '../../../protocol/requests.js';
import type { ScriptReply } from '../../../core/store/scripts.js';
import { DESCRIBE_COMMAND, type ScriptedTransaction } from '../../../protocol/programs.js';
import type { SegmentStore } from '../../../core/store/segments/segment-store.js';
import { CompressedSize } from '../../../core/store/staged/compressed-size.js';
import { type BatchPlan, type BatchEffects, planBatch, type StepSizes } from '../../../core/store/staged/plan-batch.js';
import { splitStagedProgram } from '../../../protocol/staged-program.js';
import { asReserveRefusal } from '../../data/reserve-refusals.js';
import { type KeySnapshot, readSnapshot } from '../../locked-keys/key-snapshots.js';
import type { TransactionGate } from '../../snapshots/transaction-gate.js';
import type { ExecutionClaim } from '../../staged/execution-claim.js';
import {
  Conflict,
  type DatabaseRead,
  type KeySource,
  type ReadReceiver,
  type StagedRead,
} from '../../staged/key-source.js';
import { runStaged, type StagedOutcome, withKeyOverhead } from '../../staged/run-staged.js';
import { Attempt, type AttemptDeps, isWritten, type Part, settleAll } from './attempt.js';
import { capacityRefusal, type PartitionDemand, usesNodeReserve, withCompressedPieces } from './batch-memory.js';
import type { BatchReads } from './batch-reads.js';
import { replyForCoordinator, snapshotForCoordinator, storedForOwner, writeForOwner } from './clock-skew.js';
import type { MessageOf } from './messages.js';

const POLL_MS = 50;
/** The pieces are compressed if their data shrinks by this share. */
const MIN_SAVED_SHARE = 1 / 4;

export interface StagedAttemptDeps extends AttemptDeps {
  readonly local: BatchReads;
  /** Home's store, if memory is limited and all nodes spare a request's keys (I80). Its settings stand for all. */
  readonly limitedStore: SegmentStore | undefined;
  /** The longest string that all nodes can store. */
  readonly maxValueBytes: number;
  /** The slack of this node, which stands for that of all. */
  readonly slackBytes: number;
  readonly sizes: StepSizes;
  readonly gate: TransactionGate;
  readonly claim: ExecutionClaim;
  /** See `copyHorizonMs`. */
  readonly horizonMs: number;
}

export class StagedAttempt extends Attempt<StagedAttemptDeps> implements KeySource {
  private readonly plans = new Map<Part, BatchPlan>();
  private readonly homeNumber = this.numberOf(this.deps.homeKey);
  private mayUseReserve = false;
  /** Whether the program describes values, which would be fetched twice if the lock replies included them. */
  private isDescribing = false;
  readonly slots = this.deps.routes.slots;

  override async execute([request]: readonly ScriptedTransaction[]): Promise<readonly ScriptReply[]> {
    assert(request !== undefined, 'an attempt has a program');
    const { homeKey, gate } = this.deps;
    // Contenders queue at the home partition, and its lockset lets local keys be locked without messages.
    await this.requestLocks(this.home, [{ type: 'inspect', key: homeKey }]);
    const { keys: declared, program } = await inSlices(splitStagedProgram(request.script.program), this);
    const script = { ...request.script, program };
    this.isDescribing = this.deps.mode === 'read' && this.deps.engine.commandOf(script) === DESCRIBE_COMMAND;
    const outcome = await runStaged({
      ...this.deps,
      source: this,
      script,
      declared,
    });
    this.mayUseReserve = outcome.mayUseReserve === true;
    if (!outcome.isStopped) await inSlices(this.plan(outcome), this);
    if (this.hasWrites) await this.checkCapacity();
    // It waits before any piece is staged, because whatever it waits for may be waiting for those to go.
    await settleAll([...this.plans.keys()].map((part) => this.untilAdmitted(part)));
    if (this.hasWrites) await gate.untilOpen();
    return [{ encodedReply: outcome.encodedReply, isStopped: outcome.isStopped }];
  }

  override async prepare(): Promise<void> {
    const { id } = this.deps;
    let hasFailed = false;
    const vote = async (part: Part): Promise<void> => {
      const { token } = part;
      if (this.plans.has(part)) await this.pause();
      for (const piece of this.plans.get(part)?.pieces ?? []) {
        if (hasFailed) return;
        await this.ask(part, { type: 'stage', id, token, piece });
        await this.pause();
      }
      if (this.plans.has(part) || (part === this.home && this.hasWrites)) return;
      await this.ask(part, { type: 'validate', id, token });
      part.isOpen = false;
    };
    const giveUp = (error: unknown): never => {
      hasFailed = true;
      throw this.refusalFor(error);
    };
    await settleAll([...this.parts.values()].map((part) => vote(part).catch(giveUp)));
  }

  override async decide(): Promise<void> {
    const { home } = this;
    const participants = [...this.plans.keys()].map(({ key }) => key);
    const effects = { ...NO_EFFECTS, completions: home.completions };
    await this.ask(home, { type: 'decide', id: this.deps.id, token: home.token, effects, participants });
  }

  isLocal(key: Uint8Array): boolean {
    return this.isHome(key) && this.deps.local.hasAllSegments;
  }

  tryLock(key: Uint8Array): KeySnapshot | null | undefined {
    const { local, id, horizonMs } = this.deps;
    return this.isHome(key) ? local.tryLock(id, key, horizonMs) : undefined;
  }

  absenceOf(key: Uint8Array): number | undefined {
    return this.isHome(key) ? this.deps.local.absenceOf(key) : undefined;
  }

  tryRead(read: GetRequest): ReadReply | undefined {
    return this.isHome(read.key) ? this.deps.local.tryRead(this.deps.id, read) : undefined;
  }

  async fetch(reads: readonly StagedRead[], receiver: ReadReceiver): Promise<void> {
    await settleAll([...this.byPartition(reads)].map(([part, own]) => this.fetchFrom(part, own, receiver)));
  }

  async lockDatabase({ database, within }: DatabasePart): Promise<void> {
    const parts = this.partsOf(database, within);
    for (const isProbe of [true, false]) {
      const whole = { databases: setOfDatabase(database), isProbe };
      const lock = async (part: Part): Promise<void> =>
        void (await this.requestLocks(part, [{ type: 'inspect', key: part.key }], { whole }));
      await settleAll(parts.map(lock));
      await this.pause();
    }
  }

  read(request: DatabaseRead): Promise<KvReply> {
    return this.deps.routes.send(request, this.deps.lockTimeoutMs);
  }

  /** Returns the partitions of a database. Home is one of them, so that it knows of a flush when it decides. */
  private partsOf(database: number, within?: readonly SlotRange[]): readonly Part[] {
    const ranges = partitionsOf(this.slots, slotsOfDatabase(database, within));
    return [...new Set([this.home, ...ranges.map(({ first }) => this.partOf(keyInSlot(first)))])];
  }

  override async pause(): Promise<void> {
    const { nextTurn, isWanted, local, id } = this.deps;
    await nextTurn();
    if (!isWanted() || (this.home.isOpen && !local.holdsLocks(id))) throw new Conflict();
  }

  private isHome(key: Uint8Array): boolean {
    return this.numberOf(key) === this.homeNumber;
  }

  /** A response answers as many of the first reads as fit (batch-reads.ts). */
  private async fetchFrom(part: Part, all: readonly StagedRead[], receiver: ReadReceiver): Promise<void> {
    for (let reads of groupsOf(all, THRESHOLDS.readsPerMessage, LIMITS.valuePieceBytes, requestBytes)) {
      while (reads.length > 0) {
        const body = await this.requestLocks(part, reads);
        let answered = 0;
        for (const read of reads) {
          if (body.remaining === 0) break;
          answered++;
          if (read.type === 'get') await this.receiveValue(part, read, body, receiver);
          else {
            const found = readSnapshot(body, undefined, (absence) => receiver.onAbsence(read.key, absence));
            receiver.onLocked(read.key, found === undefined ? null : snapshotForCoordinator(found, part.skewMs));
          }
        }
        reads = reads.slice(answered);
        await this.pause();
      }
    }
  }

  private async receiveValue(part: Part, read: GetRequest, body: ByteReader, receiver: ReadReceiver): Promise<void> {
    const version = body.varint();
    if (version === 0) return receiver.onTooLarge(read);
    const totalBytes = body.varint();
    let value = body.lengthAndBytes();
    if (value.length < totalBytes) {
      const writer = new ByteWriter(totalBytes).raw(value);
      while (writer.length < totalBytes) {
        const rest = await this.ask(part, { type: 'rest', id: this.deps.id, token: part.token, offset: writer.length });
        writer.raw(rest.body.lengthAndBytes());
      }
      value = writer.written();
    }
    receiver.onValue(read, { type: 'get', value: replyForCoordinator(read, value, part.skewMs), version });
  }

  /** Keeps its other locks while it waits for an older batch. */
  protected override async requestLocks(
    part: Part,
    reads: readonly KeyRequest[],
    staged?: Pick<MessageOf<'lock'>, 'whole'>,
  ): Promise<ByteReader> {
    for (; ; await super.pause()) {
      try {
        const terms = { horizonMs: this.deps.horizonMs, isBlind: this.isDescribing, ...staged };
        return await super.requestLocks(part, reads, terms);
      } catch (error) {
        if (!(error instanceof DcacheError && error.code === 'KEY_LOCKED')) throw error;
      }
    }
  }

  /** Its messages are small, except for a read that names one large member. */
  protected override checkSize(): void {}

  /** Refuses a batch that a node could not hold even after evicting everything else (I80 b). */
  private async checkCapacity(): Promise<void> {
    const { id, routes, limitedStore, slackBytes } = this.deps;
    if (limitedStore === undefined || limitedStore.limiter.policy === 'noeviction') return;
    const demands: PartitionDemand[] = [];
    const query = async (part: Part): Promise<void> => {
      const { body } = await this.ask(part, { type: 'admit', id, token: part.token });
      const [, keptBytes, capacityBytes] = [body.uint8(), body.varint(), body.varint()];
      const placement = routes.placementOf?.(part.key);
      if (placement === undefined) throw new Conflict();
      demands.push({ ...placement, plan: this.plans.get(part), keptBytes, capacityBytes });
    };
    await settleAll([...this.parts.values()].map(query));
    const refusal = capacityRefusal(demands, this.mayUseReserve ? slackBytes : 0);
    if (refusal !== undefined) throw this.refusalFor(refusal);
  }

  private refusalFor(error: unknown): unknown {
    return this.mayUseReserve ? asReserveRefusal(error) : error;
  }

  private async untilAdmitted(part: Part): Promise<void> {
    const { id, scheduler } = this.deps;
    while ((await this.ask(part, { type: 'admit', id, token: part.token })).body.uint8() === 0) {
      await new Promise<void>((resolve) => scheduler.after(POLL_MS, resolve));
      await this.pause();
    }
  }

  private *plan({ writes, events = [], growth, stored, cleared }: StagedOutcome): Paced<void> {
    for (const database of cleared) for (const part of this.partsOf(database)) (part.cleared ??= []).push(database);
    const growthOf = new Map<Part, number>();
    yield* forEachPaced(writes, (write) => {
      const part = this.partOf(write.key);
      part.writes.push(writeForOwner(write, part.skewMs));
    });
    yield* forEachPaced(events, (event) => this.partOf(event.key).events.push(event));
    yield* forEachPaced(growth, ({ key, bytes }) => {
      const part = this.partOf(key);
      growthOf.set(part, (growthOf.get(part) ?? 0) + withKeyOverhead(bytes));
    });
    const store = this.deps.limitedStore;
    for (const part of [...this.parts.values()].filter(isWritten)) {
      const compressedSize =
        store?.values.compression && new CompressedSize(store.values.compression, store.partition.table.layout);
      const effects: BatchEffects = {
        ...part,
        compressedSize,
        store,
        maxValueBytes: this.deps.maxValueBytes,
        mayUseReserve: this.mayUseReserve,
        growthBytes: growthOf.get(part) ?? 0,
        stored: (name) => storedForOwner(stored(name), part.skewMs),
      };
      const plan = yield* planBatch(effects, this.deps.sizes);
      const isCompressible = (compressedSize?.savedBytes ?? 0) > MIN_SAVED_SHARE * plan.totalBytes;
      // The pieces of a removal are mostly names, and all must fit the slack at once (I177 b).
      const isRemoval = this.mayUseReserve && plan.growthBytes + plan.splitBytes === 0 && !usesNodeReserve(plan);
      const compresses = isCompressible || (isRemoval && store?.limiter.hasHeadroom === false);
      this.plans.set(part, compresses ? yield* withCompressedPieces(plan) : plan);
    }
  }
}
