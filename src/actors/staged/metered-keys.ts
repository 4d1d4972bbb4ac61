/** Estimates the memory of an attempt of a staged program, and claims it as it grows. */
import { toLatin1 } from '../../base/bytes.js';
import type { ReadKey } from '../../core/store/overlay/overlay-key.js';
import type { GetReply } from '../../protocol/replies.js';
import type { GetRequest } from '../../protocol/requests.js';
import type { KeySnapshot } from '../locked-keys/key-snapshots.js';
import { DatabaseReads } from './database-reads.js';
import type { ExecutionClaim } from './execution-claim.js';
import type { KeySource } from './key-source.js';
import { StagedKeys } from './staged-keys.js';

/** The objects that describe a locked key. */
const KEY_BYTES = 500;
/** The objects into which a field of a collection is decoded, and those that a command builds from them. */
const FIELD_BYTES = 400;

export class MeteredKeys extends StagedKeys {
  /** What the overlay of the current run holds. */
  runBytes = 0;
  readonly databases: DatabaseReads;
  private decodedBytes = 0;
  private receivedBytes = 0;
  private readonly claim: Pick<ExecutionClaim, 'onUsage'>;

  constructor(source: KeySource, claim: Pick<ExecutionClaim, 'onUsage'>) {
    super(source);
    this.claim = claim;
    this.databases = new DatabaseReads({
      source,
      onUnanswered: () => (this.isRunInvalid = true),
      isMissing: (name) => this.isMissing(name),
      missingCount: () => this.missingCount,
      onReceived: (bytes) => {
        this.receivedBytes += bytes;
        this.checkUsage();
      },
    });
  }

  override get hasMisses(): boolean {
    return super.hasMisses || this.databases.hasMisses;
  }

  override async fetch(): Promise<void> {
    await this.databases.fetch();
    await super.fetch();
  }

  /** Returns the function through which a new run reads. */
  beginRun(): ReadKey {
    this.runBytes = this.decodedBytes = 0;
    return (request) => {
      const reply = this.read(request);
      if (request.type === 'get' && reply.type === 'get') this.decodedBytes += this.objectBytes(request, reply);
      return reply;
    };
  }

  override onLocked(key: Uint8Array, snapshot: KeySnapshot | null): void {
    super.onLocked(key, snapshot);
    this.receivedBytes += KEY_BYTES + (snapshot?.content.length ?? 0);
    this.checkUsage();
  }

  override onValue(read: GetRequest, reply: GetReply): void {
    super.onValue(read, reply);
    this.receivedBytes += (reply.value?.length ?? 0) + this.objectBytes(read, reply);
    this.checkUsage();
  }

  /** @throws MemoryNeeded */
  checkUsage(): void {
    this.claim.onUsage(this.receivedBytes + this.decodedBytes + this.runBytes);
  }

  /** Assumes that the fields in the reply are of their collection's average size. */
  private objectBytes({ key, hash }: GetRequest, { value }: GetReply): number {
    const snapshot = hash && this.find(toLatin1(key))?.snapshot;
    if (snapshot === undefined || value === null) return 0;
    return Math.ceil((FIELD_BYTES * snapshot.fieldCount * value.length) / Math.max(1, snapshot.valueBytes));
  }
}
