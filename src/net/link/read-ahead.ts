/**
 * Applies backpressure to a client without deadlocking it. A synchronous client writes its whole pipeline before it reads
 * a reply. If the node stopped reading until the replies were read, each side would wait for the other forever.
 *
 * While the client reads nothing, its input is therefore buffered here without being executed, under a claim on the
 * node's working memory (I68 g). A client that does read is slowed down by its socket, and nothing is buffered.
 *
 * Input is also buffered while the connection's end must be noticed, since that comes behind all of it.
 */
import type { AwaitedClient, Claim, WorkingMemory } from '../../service/working-memory.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/log.js';

export interface ReadAheadDeps {
  readonly source: { pause(): unknown; resume(): unknown; isPaused(): boolean };
  /** Whether chunks may be joined, because they are not messages. */
  readonly isByteStream: boolean;
  readonly memory: WorkingMemory;
  readonly client: AwaitedClient;
  readonly authContext: { readonly needsLogin: boolean };
  readonly logger: Logger;
  /** Returns whether replies wait for the client to read. */
  isOutputBlocked(): boolean;
  mustSeeEnd?(): boolean;
  /** Returns whether the end is worth noticing, if little input precedes it. */
  wantsEnd?(): boolean;
  /** Called if the end must be noticed, but nothing more may be buffered. */
  onEndHidden?(): void;
}

/** A client that reads nothing for this long may be blocked in a write. */
const SILENCE_MS = 50;
const MIN_CHUNK_BYTES = 8 * 1024;
/** The most input behind which an end that is only wanted is looked for. */
const LOOKAHEAD_BYTES = 64 * 1024;
const CHUNK_OVERHEAD_BYTES = 128;
const UNAUTHENTICATED_BYTES = 1024 * 1024;

export class ReadAhead {
  /** The size of the buffered input. */
  bytes = 0;
  private readonly deps: ReadAheadDeps;
  /** The queue consists of `oldest`, which is reversed, followed by `newest`. */
  private oldest: Buffer[] = [];
  private newest: Buffer[] = [];
  private claim: Claim | undefined;
  private isThrottled = false;
  private isClientSilent = false;
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: ReadAheadDeps) {
    this.deps = deps;
  }

  /** While this is set, the consumer must pass arriving chunks to `add`, and read them with `take`. */
  get isPaused(): boolean {
    return this.isThrottled || this.bytes > 0;
  }

  pause(): void {
    this.isThrottled = true;
    this.update();
  }

  resume(): void {
    if (!this.isThrottled) return;
    this.isThrottled = false;
    this.update();
  }

  /** Call it when the result of `isOutputBlocked`, `mustSeeEnd` or `wantsEnd` may have changed. */
  onOutput(): void {
    if (this.isPaused) this.update();
  }

  /** Takes ownership of the chunk. */
  add(chunk: Buffer): void {
    const { memory, isByteStream } = this.deps;
    const last = this.newest.at(-1);
    const joins = isByteStream && last !== undefined && last.length < MIN_CHUNK_BYTES;
    if (joins) this.newest[this.newest.length - 1] = Buffer.concat([last, chunk]);
    else this.newest.push(chunk);
    this.bytes += chunk.length + (joins ? 0 : CHUNK_OVERHEAD_BYTES);
    memory.grow((this.claim ??= memory.open('pipeline', this)), this.bytes, () => this.update());
    this.update();
  }

  /** Hands over the oldest buffered chunk. */
  take(): Buffer | undefined {
    if (this.bytes === 0) return undefined;
    if (this.oldest.length === 0) [this.oldest, this.newest] = [this.newest.reverse(), []];
    const chunk = this.oldest.pop();
    this.shrinkTo(this.bytes - (chunk?.length ?? 0) - CHUNK_OVERHEAD_BYTES);
    return chunk;
  }

  /** Drops the buffered input, and lets the source flow. */
  dropAll(): void {
    [this.oldest, this.newest] = [[], []];
    this.isThrottled = false;
    this.shrinkTo(0);
  }

  private shrinkTo(bytes: number): void {
    const { claim, deps } = this;
    this.bytes = bytes;
    if (claim !== undefined && bytes > 0) deps.memory.charge(claim, bytes);
    else if (claim !== undefined) deps.memory.release(claim);
    this.update();
  }

  private update(): void {
    const { source, memory, client, authContext } = this.deps;
    const waitsForClient = this.isPaused && this.deps.isOutputBlocked();
    const limitBytes = authContext.needsLogin ? UNAUTHENTICATED_BYTES : LIMITS.maxPipelineBytes;
    const isFull = this.bytes > limitBytes;
    if (!waitsForClient) {
      clearTimeout(this.timer);
      this.timer = undefined;
      this.isClientSilent = false;
    } else if (!this.isClientSilent) this.afterSilence(SILENCE_MS, () => (this.isClientSilent = true));
    else if (isFull) this.afterSilence(LIMITS.stalledClientMs, () => this.onOverflow(limitBytes));
    const mustSeeEnd = this.isPaused && this.deps.mustSeeEnd?.() === true;
    if (this.claim !== undefined) memory.awaitClient(this.claim, waitsForClient || mustSeeEnd ? client : undefined);
    const hasRoom = !isFull && this.claim?.wanted === undefined;
    if (mustSeeEnd && !hasRoom) this.deps.onEndHidden?.();
    const wantsEnd = this.bytes < LOOKAHEAD_BYTES && this.deps.wantsEnd?.() === true;
    const mayRead = !this.isPaused || ((this.isClientSilent || mustSeeEnd || wantsEnd) && hasRoom);
    if (!mayRead) source.pause();
    else if (source.isPaused()) source.resume();
  }

  /** Calls `action` unless the client transfers anything within `ms`. */
  private afterSilence(ms: number, action: () => void): void {
    if (this.timer !== undefined) return;
    const { client } = this.deps;
    const before = client.transferredBytes();
    this.timer = setTimeout(() => {
      this.timer = undefined;
      if (client.transferredBytes() === before) action();
      this.update();
    }, ms).unref();
  }

  private onOverflow(limitBytes: number): void {
    const { logger, client } = this.deps;
    logger.warn(
      { client: client.address, limitBytes },
      'closed a connection whose pipeline exceeded the limit while it read no replies; send shorter pipelines',
    );
    client.onStalled();
  }
}
