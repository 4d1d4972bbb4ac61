/**
 * Removes expired hash fields (store/collections/field-expiry.ts). Active expiry reports the hashes that are due, and each
 * step is an ordinary write, so it respects locks and memory limits, and invalidates the clients' caches.
 */
import { fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { isTemporary } from '../../service/whole-collections.js';
import type { DataPlane } from './data-plane.js';

const MAX_IN_FLIGHT = 32;
/** A hash that finds the queue full is reported again later. */
const MAX_QUEUED_BYTES = 1024 * 1024;
const KEY_OVERHEAD_BYTES = 64;

export interface FieldSweeperDeps {
  readonly plane: Pick<DataPlane, 'ask'>;
  readonly scheduler: Pick<Scheduler, 'nextIteration'>;
  readonly logger: Logger;
}

export class FieldSweeper {
  private readonly deps: FieldSweeperDeps;
  /** The keys in Latin-1, in the order reported. */
  private readonly queued = new Set<string>();
  private queuedBytes = 0;
  private inFlight = 0;
  private isScheduled = false;

  constructor(deps: FieldSweeperDeps) {
    this.deps = deps;
  }

  /** Only takes note of the borrowed key, because the store is in the middle of a change. */
  onDue(key: Uint8Array): void {
    const name = toLatin1(key);
    // Any other write to a copy in progress would abort it.
    if (isTemporary(name) || this.queued.has(name) || this.queuedBytes > MAX_QUEUED_BYTES) return;
    this.queued.add(name);
    this.queuedBytes += name.length + KEY_OVERHEAD_BYTES;
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled || this.queued.size === 0) return;
    this.isScheduled = true;
    this.deps.scheduler.nextIteration(() => {
      // Steps that complete synchronously must not keep the loop running.
      let free = MAX_IN_FLIGHT - this.inFlight;
      this.isScheduled = false;
      for (const name of this.queued) {
        if (free-- === 0) return;
        this.queued.delete(name);
        this.queuedBytes -= name.length + KEY_OVERHEAD_BYTES;
        this.sweep(fromLatin1(name));
      }
    });
  }

  private sweep(key: Uint8Array): void {
    const { plane, logger } = this.deps;
    const onSettled = (): void => {
      this.inFlight--;
      this.schedule();
    };
    this.inFlight++;
    // It counts as forwarded: after a failover, the next primary finds the hash by itself.
    plane.ask({ type: 'change-hash', key, change: { type: 'sweep' } }, LIMITS.defaultRequestTimeoutMs, true, {
      onReply: (reply) => {
        if (reply.type === 'change-hash' && reply.value !== null) this.onDue(key);
        onSettled();
      },
      onFailure: (error) => {
        logger.debug(errorFields(error), 'expired hash fields were not removed, and will be tried again');
        onSettled();
      },
    });
  }
}
