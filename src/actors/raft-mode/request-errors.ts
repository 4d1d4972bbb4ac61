/** Decides the replies to requests that meet an internal error or a quarantine in raft mode (I163, I167 d). */
import { asDcacheError, type DcacheError, internalFailure, isInternalError } from '../../base/errors.js';
import { type PausableJob, WHOLE_STORE } from '../../core/cluster/containment/strikes.js';
import { isRecordRequest } from '../../protocol/completions.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { type KvRequest, mayChange } from '../../protocol/requests.js';
import { isStaged } from '../../protocol/programs.js';
import { type Containment, quarantineError } from '../../service/containment/containment.js';

export class RequestErrors {
  private readonly containment: Containment;

  constructor(containment: Containment) {
    this.containment = containment;
  }

  /** Returns the error for a request whose work has thrown, and records it if it is a bug. */
  failureOf(error: unknown, mayHaveApplied = false): DcacheError {
    if (!isInternalError(error)) return asDcacheError(error);
    this.record(error);
    return internalFailure(mayHaveApplied);
  }

  record(error: unknown): void {
    this.containment.errors.record(error, 'request');
  }

  isPaused(job: PausableJob): boolean {
    return this.containment.isActive && this.containment.quarantines.ofJob(job, WHOLE_STORE) !== undefined;
  }

  namesQuarantinedKey(write: LoggedWrite | KvRequest): boolean {
    const { isActive, quarantines } = this.containment;
    return isActive && 'key' in write && quarantines.ofKey(write.key) !== undefined;
  }

  /** Returns the error for a request whose key or job is quarantined. */
  refusalOf(request: KvRequest): DcacheError | undefined {
    const { containment } = this;
    if (!containment.isActive || isRecordRequest(request)) return undefined;
    if (!mayChange(request)) return containment.refusalOf(request);
    if (request.type === 'delete' && containment.quarantines.ofKey(request.key)?.isRemoving === true) return undefined;
    if (this.isPaused('writes')) return quarantineError('writing');
    if (request.type === 'flush' && this.isPaused('flush')) return quarantineError('flushing');
    if (request.type === 'transaction' && isStaged(request) && this.isPaused('batches'))
      return quarantineError('applying large transactions');
    return containment.refusalOf(request);
  }
}
