/**
 * Finishes transactions whatever has failed. As the home partition's primary, it repeats the commit until every
 * participant has made it durable. As a participant, it asks the home partition about each lockset that has been idle.
 */
import { DcacheError } from '../../../base/errors.js';
import { detach } from '../../../base/scheduling/detach.js';
import { isTransactionNote } from '../../../core/replication/notes.js';
import type { PartitionServiceDeps, Serving } from '../partition/partition-deps.js';
import type { Lockset } from './lock-table.js';
import { NO_TOKEN, requestWith, type Response, type Token } from './messages.js';
import type { PartitionLocks } from './partition-locks.js';
import { decodeRecord } from './records.js';
import { exchange } from './transaction-deps.js';

/** How long a lockset may be idle before its home partition is asked about it. */
export const QUERY_AFTER_MS = 300;
/** Marks block no request. On a busy cluster, early queries about them would outnumber all other messages. */
const MARK_DELAY_MS = 3_000;
const QUERY_TIMEOUT_MS = 1_000;
/** An apply may have to rebuild segments first. */
const APPLY_TIMEOUT_MS = 5_000;
const RESEND_AFTER_MS = 500;
/** The most repeated commits in flight, so that a backlog leaves the node's request slots to clients. */
const MAX_RESENDS = 256;

interface Delivery {
  /** The index of the commit record's entry, or 0 if it was inherited. */
  readonly index: number;
  /** One key of each participant that has not confirmed the commit, with the token of its last response. */
  readonly open: Map<Uint8Array, Token>;
  /** Infinity while messages are in flight. */
  sendAtMs: number;
}

/** Records that a staged batch is advancing, so that requests keep waiting for it. */
export function onBatchProgress(lockset: Lockset, nowMs: number): void {
  if (lockset.batch === undefined) return;
  lockset.batch.progressAtMs = nowMs;
  if (lockset.queryAtMs < Infinity) lockset.queryAtMs = nowMs + QUERY_AFTER_MS;
}

export class Resolver {
  private readonly deps: PartitionServiceDeps;
  private readonly service: Serving;
  private readonly locks: PartitionLocks;
  private restored: Map<string, Delivery> | undefined;
  private resending = 0;

  constructor(deps: PartitionServiceDeps, service: Serving, locks: PartitionLocks) {
    this.deps = deps;
    this.service = service;
    this.locks = locks;
  }

  /** The commit records by id. */
  private get records(): Map<string, Delivery> {
    if (this.restored !== undefined) return this.restored;
    this.restored = new Map();
    for (const [id, { bytes }] of this.deps.primary.notes.all) {
      if (!isTransactionNote(id)) continue;
      const record = decodeRecord(bytes);
      if (record.type === 'commit') this.onRecord(id, record.participants, 0);
    }
    return this.restored;
  }

  onRecord(id: string, participants: readonly Uint8Array[], index: number): void {
    // The keys are copied, because they may be views of a large message.
    this.records.set(id, { index, open: new Map(participants.map((key) => [key.slice(), NO_TOKEN])), sendAtMs: 0 });
  }

  indexOfRecord(id: string): number | undefined {
    return this.records.get(id)?.index;
  }

  /** Call it periodically while the partition may be changed. */
  step(): void {
    const { primary, scheduler, boundary } = this.deps;
    const nowMs = scheduler.nowMs();
    for (const lockset of this.locks.table.locksets.values())
      if (lockset.queryAtMs + (lockset.mode === 'mark' ? MARK_DELAY_MS : 0) <= nowMs)
        detach(this.query(lockset), boundary.onTaskError);
    for (const [id, { open, sendAtMs }] of this.records) {
      if (open.size === 0) {
        this.records.delete(id);
        this.service.change(() => primary.setNote(id, undefined));
      } else if (sendAtMs <= nowMs && this.resending < MAX_RESENDS) {
        const { size } = open;
        this.resending += size;
        detach(this.deliver(id), boundary.onTaskError, () => (this.resending -= size));
      }
    }
  }

  /** Sends the commit to the participants, if its record is committed. */
  async deliver(id: string): Promise<void> {
    const { primary, scheduler } = this.deps;
    const record = this.restored?.get(id);
    if (record === undefined || record.sendAtMs === Infinity || record.index > primary.commitIndex) return;
    record.sendAtMs = Infinity;
    const { open } = record;
    await Promise.all(
      [...open].map(async ([key, token]) => {
        const response = await this.send('commit', id, key, token);
        if (response?.verdict === 'yes') open.delete(key);
        else if (response !== undefined) open.set(key, response.token);
      }),
    );
    record.sendAtMs = scheduler.nowMs() + RESEND_AFTER_MS;
  }

  private async query(lockset: Lockset): Promise<void> {
    const { id, homeKey } = lockset;
    const startMs = this.deps.scheduler.nowMs();
    lockset.queryAtMs = Infinity;
    const verdict = (await this.send('query', id, homeKey))?.verdict;
    const { table } = this.locks;
    const key = lockset.intent?.keys[0];
    if (table.locksets.get(id) !== lockset) return;
    if (verdict === 'pending') onBatchProgress(lockset, this.deps.scheduler.nowMs());
    // Unprepared locks may always be given up, so they do not wait for a home partition that is unavailable.
    if (key === undefined && verdict !== 'pending') {
      table.release(lockset);
      table.wake();
    } else if (key !== undefined && (verdict === 'yes' || verdict === 'no'))
      await this.send(verdict === 'yes' ? 'commit' : 'abort', id, key);
    // A query that has timed out is repeated at once, so that it reaches home's next primary without delay.
    lockset.queryAtMs = (verdict === undefined ? startMs : this.deps.scheduler.nowMs()) + QUERY_AFTER_MS;
  }

  /** Resolves with undefined if the message has failed. A later step repeats it. */
  private async send(
    type: 'commit' | 'abort' | 'query',
    id: string,
    key: Uint8Array,
    token = NO_TOKEN,
  ): Promise<Response | undefined> {
    const { transactions, logger } = this.deps;
    const timeoutMs = type === 'query' ? QUERY_TIMEOUT_MS : APPLY_TIMEOUT_MS;
    const response = await exchange(transactions.routes, requestWith({ type, id, token }, key), timeoutMs);
    if (!(response instanceof DcacheError)) return response;
    logger.debug({ id, type, reason: response.message }, 'a transaction message failed');
    return undefined;
  }
}
