/** Defines what the modules that answer the messages of transactions have in common. */
import type { ByteWriter } from '../../../base/byte-writer.js';
import type { Effects } from '../../../core/store/log/effects.js';
import type { RequestOf } from '../../../protocol/requests.js';
import type { PendingRequest } from '../../data/pending-request.js';
import type { PartitionServiceDeps, Serving } from '../partition/partition-deps.js';
import { beginResponse } from './messages.js';
import type { PartitionLocks } from './partition-locks.js';
import type { Resolver } from './resolver.js';
import type { RequestSteps } from './transaction-deps.js';

/** The largest string that a lock reply includes unasked. A transaction that writes often replaces it without reading it. */
export const PREFETCH_BYTES = { mark: 16 * 1024, read: 16 * 1024, write: 1024 } as const;

/** No transaction has this id, so removing its note logs an entry without any effect. */
export const NO_NOTE = '';

export interface ParticipantDeps {
  readonly partition: PartitionServiceDeps;
  readonly service: Serving;
  readonly steps: RequestSteps;
  readonly locks: PartitionLocks;
  readonly resolver: Resolver;
  /** Returns whether this primary coordinates the attempt, and may still send its decision. */
  readonly isRunning: (id: string) => boolean;
}

export function asWrite(key: Uint8Array, { writes, events, mayUseReserve }: Effects): RequestOf<'transaction'> {
  const write = { type: 'transaction', key, unchanged: [], requests: writes, events } as const;
  return mayUseReserve ? { mayUseReserve, ...write } : write;
}

/** Sends a response that needs neither a commit nor the lease. */
export function reply(pending: PendingRequest, response: ByteWriter): void {
  pending.done({ type: 'transaction', replies: [], encodedReply: response.written() });
}

export function refuse(pending: PendingRequest): void {
  reply(pending, beginResponse('no'));
}

/** Sends a response like `Serving.respond`. */
export function respondAfter(
  service: Serving,
  pending: PendingRequest,
  response: ByteWriter,
  index: number,
  hasCommand: boolean,
): void {
  if (hasCommand && index > 0) pending.enter('applying');
  service.respond(pending, { type: 'transaction', replies: [], encodedReply: response.written() }, index, hasCommand);
}

/** Votes for a batch that flushes, once its entry is durable. Flushed keys must not reappear after a power failure (I32 e). */
export function agreeOnceDurable(
  { partition, service }: Pick<ParticipantDeps, 'partition' | 'service'>,
  pending: PendingRequest,
  index: number,
): void {
  const { primary } = partition;
  const answer = (): void => {
    if (primary.durableIndex < index) service.wait(pending, answer);
    else respondAfter(service, pending, beginResponse('yes'), index, true);
  };
  pending.enter('applying');
  primary.requestFlush(index);
  partition.onChanged();
  answer();
}
