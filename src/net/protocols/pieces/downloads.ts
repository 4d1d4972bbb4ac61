/**
 * Receives the large values of replies at this end of a Session or link. Each is announced with its reply, granted when the
 * memory budget allows, and reassembled from pieces. The client library has no budget, since its caller requested the values
 * and gets all of them. A forwarding node has one, and charges each value to it until the value has been passed on.
 */
import type { WorkingMemory } from '../../../service/working-memory.js';
import type { BufferPool } from '../../../base/buffer-pool.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { pooledValue } from '../../../protocol/pinned-values.js';
import type { InlineReply, KvReply } from '../../../protocol/replies.js';
import { borrowsValue, type KvRequest } from '../../../protocol/requests.js';
import { isStaged } from '../../../protocol/programs.js';
import { joinReply } from './large-replies.js';
import { IncomingValues } from './value-pieces.js';

interface Download {
  readonly reply: InlineReply;
  readonly request: KvRequest;
  /** Set if the caller returns the value to this pool. */
  readonly buffers: BufferPool | undefined;
  release: () => void;
}

export class Downloads {
  private readonly memory: WorkingMemory | undefined;
  private readonly onGrant: (id: number) => void;
  private readonly incoming = new IncomingValues();
  private readonly downloads = new Map<number, Download>();

  /** @param onGrant Called when the value of that reply may be sent. */
  constructor(memory: WorkingMemory | undefined, onGrant: (id: number) => void) {
    this.memory = memory;
    this.onGrant = onGrant;
  }

  has(id: number): boolean {
    return this.downloads.has(id);
  }

  /**
   * Registers a `reply` to `request` whose value is still to come. Throws OUTCOME_UNKNOWN if the value exceeds the size
   * limit.
   */
  announce(id: number, reply: InlineReply, valueBytes: number, request: KvRequest): void {
    if (valueBytes > (isStaged(request) ? LIMITS.maxStagedMessageBytes : LIMITS.maxValueBytes)) {
      throw new DcacheError(
        'OUTCOME_UNKNOWN',
        `the node replied with a value of ${valueBytes} bytes, which exceeds the limit`,
      );
    }
    const buffers = request.type === 'get' && borrowsValue(request) ? this.memory?.buffers : undefined;
    const download: Download = { reply, request, buffers, release: () => undefined };
    this.downloads.set(id, download);
    const grant = (): void => {
      this.incoming.expect(id, valueBytes, buffers);
      this.onGrant(id);
    };
    const { memory } = this;
    if (memory === undefined || (request.type === 'get' && request.ifLarge === 'claimed')) return grant();
    const claim = memory.open('download', this);
    download.release = () => memory.release(claim);
    if (memory.grow(claim, valueBytes, grant)) grant();
  }

  /**
   * Adds a piece. Throws like IncomingValues, and OUTCOME_UNKNOWN if the reply has no field for a value.
   * @returns The complete reply after its last piece.
   */
  onPiece(id: number, data: Uint8Array): KvReply | undefined {
    const value = this.incoming.add(id, data);
    const download = this.downloads.get(id);
    if (value === undefined || download === undefined) return undefined;
    this.downloads.delete(id);
    const { reply, request, buffers, release } = download;
    if (reply.type === 'get' && request.type === 'get' && request.pin === true) {
      // The caller releases the memory once it has sent the value.
      const pooled = buffers && pooledValue(buffers, value);
      const releaseAll = (): void => {
        pooled?.release();
        release();
      };
      return {
        type: 'pinned',
        value: { parts: [value], bytes: value.length, release: releaseAll, onCharged: release },
        version: reply.version,
      };
    }
    release();
    const joined = joinReply(reply, value);
    if (joined === undefined) throw new DcacheError('OUTCOME_UNKNOWN', `a reply to ${request.type} has no large value`);
    return joined;
  }

  /** Releases the claims that an internal error has left without a download (I201). */
  releaseClaims(): void {
    this.memory?.releaseAll(this);
  }

  drop(id: number): void {
    const download = this.downloads.get(id);
    if (download === undefined) return;
    this.downloads.delete(id);
    this.incoming.drop(id);
    download.release();
  }
}
