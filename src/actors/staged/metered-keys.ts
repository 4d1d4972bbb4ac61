/** Estimates the memory of an attempt of a staged program, and claims it as it grows. */
import type { GetReply, GetRequest } from '../../store/requests.js';
import type { KeySnapshot } from '../data/key-snapshots.js';
import type { ExecutionClaim } from './execution-claim.js';
import type { KeySource } from './key-source.js';
import { StagedKeys } from './staged-keys.js';

/** The objects that describe a locked key. */
const KEY_BYTES = 500;
/** The fields of a collection are decoded into objects several times their size. */
const FIELDS_FACTOR = 4;

export class MeteredKeys extends StagedKeys {
  /** What the current run holds. */
  runBytes = 0;
  private receivedBytes = 0;
  private readonly claim: Pick<ExecutionClaim, 'onUsage'>;

  constructor(source: KeySource, claim: Pick<ExecutionClaim, 'onUsage'>) {
    super(source);
    this.claim = claim;
  }

  override onLocked(key: Uint8Array, snapshot: KeySnapshot | null): void {
    super.onLocked(key, snapshot);
    this.receivedBytes += KEY_BYTES + (snapshot?.content.length ?? 0);
    this.checkUsage();
  }

  override onValue(read: GetRequest, reply: GetReply): void {
    super.onValue(read, reply);
    this.receivedBytes += (reply.value?.length ?? 0) * (read.hash === undefined ? 1 : FIELDS_FACTOR);
    this.checkUsage();
  }

  /** @throws MemoryNeeded */
  checkUsage(): void {
    this.claim.onUsage(this.receivedBytes + this.runBytes);
  }
}
