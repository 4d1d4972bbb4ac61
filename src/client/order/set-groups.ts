/**
 * Sends the sets of an `mset` that are ready together as bulk sets (I157). The call order has one write in flight for each
 * key, so they need no order among themselves.
 */
import { DcacheError } from '../../base/errors.js';
import { BULK_PART_BYTES, bulkSetOf, isRefusal, maxBulkBytes, replyToPart } from '../../protocol/bulk-sets.js';
import type { SetRequest } from '../../protocol/requests.js';
import { type CallOutcome, mismatchError } from './batches.js';
import type { Submission } from './call-order.js';

/** Marks a set that may be grouped. The mark is not sent. */
export function asGrouped({ type, key, value, lifetime, condition, returnOld }: SetRequest): SetRequest & GroupMark {
  return { type, key, value, lifetime, condition, returnOld, isGrouped: true };
}

interface GroupMark {
  readonly isGrouped: true;
}

export interface SetGroupsDeps {
  logOf(set: SetRequest): number;
  nowMs(): number;
  /** Calls the function once the current callers have submitted their requests. */
  soon(send: () => void): void;
  /** Executes a request with retries. */
  start(submission: Submission): void;
}

interface Group {
  readonly sets: SetRequest[];
  readonly submissions: Submission[];
  bytes: number;
}

export class SetGroups {
  private readonly deps: SetGroupsDeps;
  /** By log. */
  private readonly open = new Map<number, Group>();

  constructor(deps: SetGroupsDeps) {
    this.deps = deps;
  }

  /** @param set The request of the submission. */
  add(set: SetRequest, submission: Submission): void {
    if (this.open.size === 0) this.deps.soon(() => this.sendAll());
    const log = this.deps.logOf(set);
    const bytes = BULK_PART_BYTES + set.key.length + set.value.length;
    const last = this.open.get(log);
    if (last !== undefined && last.bytes + bytes <= maxBulkBytes() && mayShare(last.submissions[0]!, submission)) {
      last.sets.push(set);
      last.submissions.push(submission);
      last.bytes += bytes;
      return;
    }
    this.open.set(log, { sets: [set], submissions: [submission], bytes });
    if (last !== undefined) this.send(last);
  }

  private sendAll(): void {
    const groups = [...this.open.values()];
    this.open.clear();
    for (const group of groups) this.send(group);
  }

  private send({ sets, submissions }: Group): void {
    const { deps } = this;
    const first = submissions[0]!;
    if (sets.length === 1) return deps.start(first);
    const timeoutMs = Math.min(...submissions.map((each) => each.timeoutMs));
    const endMs = deps.nowMs() + timeoutMs;
    const onSettled = (outcome: CallOutcome): void => {
      for (const [i, each] of submissions.entries()) {
        if (!(outcome instanceof DcacheError)) each.onSettled(outcomeOfPart(outcome, i));
        else if (!isRefusal(outcome)) each.onSettled(outcome);
        else deps.start({ ...each, timeoutMs: Math.max(1, Math.ceil(endMs - deps.nowMs())) });
      }
    };
    deps.start({ request: bulkSetOf(sets), timeoutMs, signal: first.signal, onSettled });
  }
}

/** The timeouts of one call differ by the time that it takes to submit its sets. */
const TIMEOUT_TOLERANCE_MS = 50;

function mayShare(a: Submission, b: Submission): boolean {
  return a.signal === b.signal && Math.abs(a.timeoutMs - b.timeoutMs) <= TIMEOUT_TOLERANCE_MS;
}

function outcomeOfPart(reply: Exclude<CallOutcome, DcacheError>, position: number): CallOutcome {
  const own = replyToPart(reply, position);
  return own?.type === 'rejected' ? new DcacheError(own.code, own.message) : (own ?? mismatchError());
}
