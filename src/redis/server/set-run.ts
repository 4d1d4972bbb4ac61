/**
 * Executes a *run*: consecutive plain sets of a pipeline, which share one reply slot. Those of a partition are sent as one
 * bulk set, or one by one if that is refused or would have to wait for an earlier command (I157).
 */
import { concatBytes } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { NO_ITEMS } from '../../base/short-lists.js';
import { bulkSetOf, isRefusal, replyToPart } from '../../protocol/bulk-sets.js';
import type { KvReply } from '../../protocol/replies.js';
import type { KvAnswer } from '../../service/ask.js';
import { commandFailure } from '../exec/command-request.js';
import { ListenedRequest } from '../ordering/ordered-request.js';
import { toEncodedReply } from '../resp/encode-reply.js';
import { errorPrefix, type Reply } from '../resp/replies.js';
import type { SetGroup } from './gather-sets.js';
import type { ReplySlot } from './reply-slot.js';

const OK_BYTES = Buffer.from('+OK\r\n');
const ALL_OK = Buffer.alloc(OK_BYTES.length * LIMITS.maxRequestsPerRedisConnection, OK_BYTES);

export interface RunOwner {
  onReply(slot: ReplySlot, reply: Reply): void;
  /** Called once, when later commands can no longer overtake the run. */
  onRunOrdered(): void;
  /** Returns the reply to send for one of its commands that has failed. */
  onRunFailure(reply: Reply): Reply;
}

export class SetRun {
  private readonly owner: RunOwner;
  private readonly slot: ReplySlot;
  /** The number of sets without a reply. */
  private unanswered: number;
  /** The number of groups that later commands could overtake, plus one while the run is being started. */
  private unordered = 1;
  /** The replies other than OK, by position. */
  private errors: Map<number, Reply> | undefined;

  constructor(owner: RunOwner, slot: ReplySlot) {
    this.owner = owner;
    this.slot = slot;
    this.unanswered = slot.count;
  }

  start(groups: Iterable<SetGroup>): void {
    for (const group of groups) {
      this.unordered++;
      if (group.sets.length === 1 || !this.trySendBulk(group)) this.sendEach(group);
    }
    this.onOrdered();
  }

  private trySendBulk(group: SetGroup): boolean {
    const request: ListenedRequest = new ListenedRequest(this.slot.client.connection, {
      onPlaced: () => this.onOrdered(),
      onOutcome: (outcome) => this.onBulkOutcome(group, outcome, request.hasLogPosition),
    });
    return this.slot.client.requests.trySendBulk(bulkSetOf(group.sets), request);
  }

  private onBulkOutcome(group: SetGroup, outcome: KvAnswer | DcacheError, wasPlaced: boolean): void {
    const hasFailed = outcome instanceof DcacheError;
    // The store may be in the middle of an operation.
    if (hasFailed && isRefusal(outcome) && !wasPlaced)
      return this.slot.client.requests.defer(() => this.sendEach(group));
    if (!wasPlaced) this.onOrdered();
    const result = hasFailed && outcome.code === 'INVALID_ARGUMENT' ? dividedKeys() : outcome;
    group.positions.forEach((position, i) =>
      this.onOutcome(position, result instanceof DcacheError ? result : replyToPart(result, i)),
    );
  }

  /** Sends the sets as requests of their own, which the connection orders by their keys. */
  private sendEach({ sets, positions }: SetGroup): void {
    for (let i = 0; i < sets.length; i++) {
      const request = new ListenedRequest(this.slot.client.connection, {
        onOutcome: (outcome) => this.onOutcome(positions[i]!, outcome),
      });
      this.slot.client.requests.ask(sets[i]!, request);
    }
    this.onOrdered();
  }

  private onOrdered(): void {
    if (--this.unordered === 0) this.owner.onRunOrdered();
  }

  private onOutcome(position: number, outcome: KvReply | DcacheError | undefined): void {
    const { owner, slot } = this;
    if (outcome instanceof DcacheError || outcome?.type !== 'set') {
      const reply = owner.onRunFailure(commandFailure(slot.client, slot.command, failureOf(outcome)));
      (this.errors ??= new Map()).set(position, reply);
    }
    if (--this.unanswered > 0) return;
    slot.errorCodes = Array.from(this.errors?.values() ?? NO_ITEMS, errorPrefix);
    owner.onReply(slot, { type: 'encoded', bytes: this.encodeReplies() });
  }

  private encodeReplies(): Uint8Array {
    const { errors } = this;
    const { count, protocol } = this.slot;
    if (errors === undefined) return ALL_OK.subarray(0, count * OK_BYTES.length);
    return concatBytes(
      Array.from({ length: count }, (_, position) => {
        const error = errors.get(position);
        return error === undefined ? OK_BYTES : toEncodedReply(error, protocol);
      }),
    );
  }
}

function failureOf(outcome: KvReply | DcacheError | undefined): DcacheError {
  if (outcome instanceof DcacheError) return outcome;
  if (outcome?.type === 'rejected') return new DcacheError(outcome.code, outcome.message);
  return new DcacheError('INTERNAL', `a set was answered by ${outcome?.type ?? 'nothing'}`);
}

/** Later commands have followed the bulk set since its first position, so its sets cannot be sent again one by one. */
function dividedKeys(): DcacheError {
  return new DcacheError('NO_LEADER', 'the primary changed during a reshape; the write was not applied');
}
