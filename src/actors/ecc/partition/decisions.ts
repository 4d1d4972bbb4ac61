/** What requests mean for the store of a partition, by the same rules as in raft mode (store/kv-decisions.ts). */
import { KvDecisions, NotedMisses } from '../../../store/kv-decisions.js';
import type { ValueWrite } from '../../../store/log/logged-writes.js';
import type {
  KeyRequest,
  KeyWrite,
  KvRequest,
  ReadReply,
  ReadRequest,
  WriteReply,
  WriteRequest,
} from '../../../store/requests.js';
import { segmentsNeeded } from '../../../store/segments-needed.js';
import type { FragmentRun } from '../../../store/segments/values.js';
import type { LedPartition } from '../replica.js';

/** Requests that name a key. */
export type KeyedRequest = Exclude<ReadRequest | WriteRequest, { type: 'scan' | 'count' | 'flush' }>;

export class Decisions {
  private readonly primary: LedPartition;
  readonly misses: NotedMisses;
  private readonly decisions: KvDecisions;

  /** @param epoch in which the primary has begun */
  constructor(primary: LedPartition, epoch: number) {
    this.primary = primary;
    this.misses = new NotedMisses(epoch);
    this.decisions = new KvDecisions({
      segments: () => primary.store,
      nextVersion: (key) => primary.nextVersion(primary.store.partition.keyTag(key)),
      // Which values are cold is the business of the primary alone: its evictions are logged as what they remove.
      onHit: () => primary.store.touchTag(primary.store.entry.tag),
      removesExpired: true,
    });
  }

  /**
   * Sealed segments without their bytes that the decision needs, the first in any case.
   * @param isChecked what it will read has been held against what was sealed
   */
  segmentsNeeded(request: KvRequest, isChecked = false): readonly number[] {
    const { store } = this.primary;
    if (!isChecked) return segmentsNeeded(store, request);
    const { checksBytes } = store.partition;
    store.partition.checksBytes = false;
    const needed = segmentsNeeded(store, request);
    store.partition.checksBytes = checksBytes;
    return needed;
  }

  write(request: KeyWrite): WriteReply {
    return this.decisions.write(this.misses.settle(request));
  }

  /** As `write`, of a request whose value has been written as `run`, which is over then. */
  finish(request: ValueWrite, run: FragmentRun): WriteReply {
    return this.decisions.finish(run, this.misses.settle(request));
  }

  read(request: ReadRequest, nowMs: number): ReadReply {
    return this.misses.answer(request, this.decisions.read(request, nowMs));
  }

  /** Whether the request asks for something that has to be removed before it is answered, beside what is over. */
  isAboutLost(request: KeyRequest): boolean {
    return this.decisions.isAboutLost(request);
  }

  /** Removes what the request is about if its time is over at `nowMs`, to which the store's clock moves, or it is lost. A change as any write. */
  removeIfOver(request: KeyRequest, nowMs: number): void {
    this.primary.store.tick(nowMs, 0);
    this.decisions.dropOver(request);
  }

  /** All keys are about to be removed. */
  forgetMisses(): void {
    this.misses.settle({ type: 'flush' });
  }
}
