/** A router without a cluster, which hands each attempt of a request to the test. */
import type { PendingRequest } from '../../src/actors/data/pending-request.js';
import { RequestRouter, type RequestRouterDeps } from '../../src/actors/data/request-router.js';
import { assert } from '../../src/base/assert.js';
import { EMPTY_BYTES } from '../../src/base/bytes.js';
import type { Scheduler } from '../../src/base/scheduling/scheduler.js';
import { localContainment } from './containment.js';

const MAX_BACKOFF_MS = 20;

export class DirectRouter extends RequestRouter<RequestRouterDeps> {
  readonly notServing = undefined;
  readonly shortage = undefined;
  protected readonly unservedError = undefined;
  protected readonly dispatch: (pending: PendingRequest) => void;

  constructor(scheduler: Scheduler, execute: (pending: PendingRequest) => void) {
    super(
      {
        containment: localContainment(),
        scheduler,
        forwarder: { forward: () => assert(false, 'there is no other node') },
      },
      MAX_BACKOFF_MS,
    );
    this.dispatch = execute;
  }

  protected keyOf(): Uint8Array {
    return EMPTY_BYTES;
  }

  protected logOf(): number {
    return 0;
  }

  protected onForwardFailed(pending: PendingRequest): void {
    this.reroute(pending);
  }
}
