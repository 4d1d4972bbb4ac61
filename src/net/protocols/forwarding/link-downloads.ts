/**
 * This module receives large replies at the requesting end of a link. A Redis read would normally be told the size of
 * its value, claim that memory and ask again, so that the primary verifies the value twice. If the claim is granted
 * soon, it is taken here instead, while the primary keeps the value pinned.
 */
import type { WorkingMemory } from '../../../service/working-memory.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { KvReply } from '../../../protocol/replies.js';
import { checkValueBytes } from '../../../protocol/request-checks.js';
import type { GetRequest } from '../../../protocol/requests.js';
import { Downloads } from '../pieces/downloads.js';

/** The wait is bounded because the request occupies the window of its peer, which other holders may need (I68 b). */
const MAX_CLAIM_WAIT_MS = 250;

export interface LinkDownloadsDeps {
  readonly memory: WorkingMemory | undefined;
  readonly scheduler: Scheduler;
  readonly onGrant: (id: number) => void;
  /** Called with the description of a value for which there was no memory. It must drop the download. */
  readonly onDescribed: (id: number, description: KvReply) => void;
}

export class LinkDownloads {
  private readonly deps: LinkDownloadsDeps;
  private readonly downloads: Downloads;
  /** The functions that release the claims which were taken for Redis reads. */
  private readonly claims = new Map<number, () => void>();

  constructor(deps: LinkDownloadsDeps) {
    this.deps = deps;
    this.downloads = new Downloads(deps.memory, deps.onGrant);
  }

  /** @throws DcacheError if the value exceeds the size limit. */
  announce(id: number, request: GetRequest, valueBytes: number, version: number): void {
    const { memory, scheduler, onDescribed } = this.deps;
    const reply = { type: 'get', value: EMPTY_BYTES, version } as const;
    checkValueBytes(valueBytes);
    if (memory === undefined || request.ifLarge !== 'describe')
      return this.downloads.announce(id, reply, valueBytes, request);
    const claim = memory.open('reply', this);
    const cancelWait = scheduler.after(MAX_CLAIM_WAIT_MS, () =>
      onDescribed(id, { type: 'inspect', found: true, version, valueBytes, ttlMs: null, expiresAtMs: null }),
    );
    this.claims.set(id, () => {
      cancelWait();
      memory.release(claim);
    });
    const start = (): void => {
      cancelWait();
      this.downloads.announce(id, reply, valueBytes, { ...request, ifLarge: 'claimed' });
    };
    if (memory.grow(claim, valueBytes, start)) start();
  }

  /** See `Downloads`. Drop the download after its reply has been delivered, and so charged to its connection. */
  onPiece(id: number, data: Uint8Array): KvReply | undefined {
    return this.downloads.onPiece(id, data);
  }

  drop(id: number): void {
    this.downloads.drop(id);
    this.claims.get(id)?.();
    this.claims.delete(id);
  }

  /** Releases the claims that an internal error has left without a call. */
  dropAll(): void {
    for (const id of this.claims.keys()) this.drop(id);
    this.downloads.releaseClaims();
  }
}
