/**
 * Contains the internal errors of the work that enters a partition's service (docs/internals/containment.md, I163 and
 * I164). A request that has begun no change fails alone. After any other error the primary restarts.
 */
import { bytesEqual } from '../../../base/bytes.js';
import { internalFailure } from '../../../base/errors.js';
import type { JobName } from '../../../base/scheduling/jobs.js';
import type { Culprit, PausableJob } from '../../../core/cluster/containment/strikes.js';
import { UndecodableValue } from '../../../core/compression/undecodable-value.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import { keysOfRequest } from '../../../core/store/request-keys.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { mayHaveEffect } from '../../../protocol/programs.js';
import type { SegmentStore } from '../../../core/store/segments/segment-store.js';
import type { PendingRequest } from '../../data/pending-request.js';

export interface ErrorBoundaryDeps {
  readonly primary: PrimaryPartition;
  /** See the methods of `GroupErrors`. */
  contain(error: unknown, culprit: Culprit | undefined): void;
  record(error: unknown): void;
}

export class ErrorBoundary {
  /** Returns the keys that a transaction's message writes. The service sets it. */
  keysOfMessage: (request: KvRequest) => readonly Uint8Array[] = () => [];
  private readonly deps: ErrorBoundaryDeps;
  /** A primary that has restarted since has another service. */
  private readonly restarts: number;

  constructor(deps: ErrorBoundaryDeps) {
    this.deps = deps;
    this.restarts = deps.primary.restarts;
  }

  /** Runs one step of a request. */
  serve(pending: PendingRequest, step: (pending: PendingRequest) => void): void {
    const { changeCount } = this.deps.primary;
    try {
      step(pending);
    } catch (error) {
      this.onRequestError(pending, error, changeCount);
    }
  }

  /** Runs work that belongs to no request, and returns undefined if it has failed. */
  run<Result>(work: () => Result, job?: PausableJob): Result | undefined {
    try {
      return work();
    } catch (error) {
      this.contain(error, this.store?.maintenance.isRunning === true ? 'maintenance' : job);
      return undefined;
    }
  }

  /** The guard of the service's scheduler. */
  readonly guard = (task: () => void, job?: JobName): void =>
    this.run(task, job === undefined || job === 'flush' ? job : 'maintenance');

  /** The boundary of the service's detached work. A restart replaces its locks and queues. */
  readonly onTaskError = (error: unknown): void => this.contain(error, undefined);

  /** Records an error that has changed nothing. */
  record(error: unknown): void {
    this.deps.record(error);
  }

  private onRequestError(pending: PendingRequest, error: unknown, changesBefore: number): void {
    if (error instanceof UndecodableValue) return pending.failed(error);
    const { primary } = this.deps;
    const { request } = pending;
    if (primary.changeCount === changesBefore) this.record(error);
    else this.contain(error, this.culpritOf(request));
    const mayHaveApplied = pending.mayHaveApplied || primary.loggedChangeCount > changesBefore;
    pending.failed(internalFailure(mayHaveApplied && mayHaveEffect(request)));
  }

  private contain(error: unknown, culprit: Culprit | undefined): void {
    const { primary } = this.deps;
    const isCurrent = primary.restarts === this.restarts + Number(primary.isInterrupted);
    if (isCurrent) this.deps.contain(error, culprit);
    else this.record(error);
  }

  private get store(): SegmentStore | undefined {
    const { primary } = this.deps;
    return primary.hasTakenOver ? primary.store : undefined;
  }

  private culpritOf(request: KvRequest): Culprit {
    const { store } = this;
    if (store?.maintenance.isRunning === true) return 'maintenance';
    if (!('key' in request)) return request.type === 'flush' ? 'flush' : 'maintenance';
    const keys = [...this.keysOfMessage(request), ...keysOfRequest(request)];
    return [keys.find((key) => store !== undefined && bytesEqual(key, store.partition.lastKey)) ?? keys[0]!];
  }
}
