/**
 * Holds the claims of one Redis connection on the node's working memory (docs/internals/working-memory.md), and its
 * share of the retained memory.
 */
import type { AwaitedClient, Claim, WorkingMemory } from '../../service/working-memory.js';
import { LIMITS } from '../../base/limits.js';
import type { ChargedItem } from '../../base/retained-memory.js';

/** The bytes of input that a connection may hold without a claim. */
export const UNCLAIMED_BYTES = 64 * 1024;
/** Arguments are copied once, into a program, a log entry or a message. */
const INPUT_COPIES = 2;
/** The memory of an idle connection, and of one whose buffers are too small for a claim. */
const IDLE_BYTES = 8 * 1024;
export const MAX_CONNECTION_BYTES = IDLE_BYTES + UNCLAIMED_BYTES + LIMITS.maxRedisUnsentBytes;
/** How long a client has to read its messages while the node has too many. */
const UNREAD_GRACE_MS = 1_000;

export function retainedLimitError(item: ChargedItem): string {
  return `OOM this node has reached its limit for ${item.replace('_', ' ')}; use another node, or see INFO memory`;
}

interface ReplyClaimOptions<Result> {
  /** Returns the size of the reply, if that may differ from the expected one. */
  readonly bytesOf?: (result: Result) => number;
  /** Called before the request waits for its claim. */
  readonly onWait?: () => void;
}

export class ConnectionMemory {
  /** The claim for the incomplete request or the open transaction. */
  input: Claim | undefined;
  /** The claim for the replies that the client has not read. */
  output: Claim | undefined;
  /** The claims of requests whose replies exist, but are not part of `output` yet. */
  private finished: Claim[] | undefined;
  /** Undefined once the connection has closed. */
  private retained: Map<ChargedItem, number> | undefined = new Map();
  private bufferedBytes = 0;
  private isAborted = false;
  private unreadTimer: NodeJS.Timeout | undefined;
  private readonly memory: WorkingMemory;
  private readonly client: AwaitedClient;

  constructor(memory: WorkingMemory, client: AwaitedClient) {
    this.memory = memory;
    this.client = client;
    this.retain('connections', IDLE_BYTES);
  }

  retainedBytes(item: ChargedItem): number {
    return this.retained?.get(item) ?? 0;
  }

  /** Sets the connection's share of an item, even above the limit. */
  retain(item: ChargedItem, bytes: number): void {
    const addedBytes = bytes - this.retainedBytes(item);
    if (addedBytes === 0 || this.retained === undefined) return;
    this.retained.set(item, bytes);
    this.memory.retained.charge(item, addedBytes);
  }

  /** Works like `retain`, but refuses to grow above the limit or after the connection has closed. */
  tryRetain(item: ChargedItem, bytes: number): boolean {
    const addedBytes = bytes - this.retainedBytes(item);
    if (addedBytes > 0 && (this.retained === undefined || !this.memory.retained.fits(item, addedBytes))) return false;
    this.retain(item, bytes);
    return true;
  }

  onClosed(): void {
    this.releaseInput();
    for (const item of this.retained?.keys() ?? []) this.retain(item, 0);
    this.retained = undefined;
  }

  /** Releases the claims of its requests too, because some of them may never be answered. */
  onAborted(): void {
    this.isAborted = true;
    this.memory.releaseAll(this);
  }

  /** Counts the part of the buffers that needs no claim. */
  onBuffered(inputBytes: number, outputBytes: number): void {
    const bytes = Math.min(inputBytes, UNCLAIMED_BYTES) + Math.min(outputBytes, LIMITS.maxRedisUnsentBytes);
    if (bytes !== this.bufferedBytes) this.retain('connections', IDLE_BYTES + bytes);
    this.bufferedBytes = bytes;
  }

  /** Push messages cannot be refused, so a stalled client is disconnected if the node stays above its limit. */
  onUnreadMessages(bytes: number): void {
    this.retain('unread_messages', bytes);
    if (bytes === 0) {
      clearTimeout(this.unreadTimer);
      this.unreadTimer = undefined;
    }
    if (bytes === 0 || this.unreadTimer !== undefined || this.memory.retained.fits('unread_messages', 0)) return;
    const dueBytes = this.client.transferredBytes() + UNREAD_GRACE_MS * LIMITS.minClientBytesPerMs;
    this.unreadTimer = setTimeout(() => {
      const unreadBytes = this.retainedBytes('unread_messages');
      this.unreadTimer = undefined;
      if (unreadBytes === 0 || this.memory.retained.fits('unread_messages', 0)) return;
      if (this.client.transferredBytes() >= dueBytes) return this.onUnreadMessages(unreadBytes);
      this.retain('unread_messages', 0);
      this.memory.drop(this.client, { stage: 'messages', bytes: unreadBytes, ms: UNREAD_GRACE_MS });
    }, UNREAD_GRACE_MS).unref();
  }

  get hasFinished(): boolean {
    return this.finished !== undefined;
  }

  /**
   * Returns false if the connection must not be read until `onGranted` is called.
   * @param missingBytes What has not arrived yet of the current argument.
   */
  onInput(heldBytes: number, missingBytes: number, onGranted: () => void): boolean {
    const { memory } = this;
    const claim = (this.input ??= memory.open('input', this));
    claim.heldBytes = heldBytes;
    claim.expectedBytes = INPUT_COPIES * (heldBytes + missingBytes);
    memory.awaitClient(claim, this.client);
    if (INPUT_COPIES * heldBytes <= claim.bytes) return true;
    // Doubling keeps a request from queueing after every read. An announced length alone claims nothing.
    const doubled = 2 * INPUT_COPIES * heldBytes;
    return memory.grow(
      claim,
      missingBytes > UNCLAIMED_BYTES ? Math.min(doubled, claim.expectedBytes) : doubled,
      onGranted,
    );
  }

  /** Stops the client's deadline, because the node has stopped reading for another reason. */
  onInputPaused(): void {
    if (this.input !== undefined) this.memory.awaitClient(this.input, undefined);
  }

  /** Hands the input's claim over to the request that has arrived. */
  takeInput(): Claim | undefined {
    const claim = this.input;
    if (claim === undefined) return undefined;
    this.input = undefined;
    this.memory.awaitClient(claim, undefined);
    this.memory.charge(claim, Math.min((claim.parked ?? claim).bytes, claim.expectedBytes ?? 0));
    return claim;
  }

  releaseInput(): void {
    if (this.input !== undefined) this.memory.release(this.input);
    this.input = undefined;
  }

  /**
   * Runs a request with a large reply when there is memory for that.
   * @param mayWait False for a reply that is small after all, and for a request that other holders may be waiting for (I68 b).
   */
  async forReply<Result>(
    expectedBytes: number,
    mayWait: boolean,
    run: () => Promise<Result>,
    { bytesOf, onWait }: ReplyClaimOptions<Result> = {},
  ): Promise<Result> {
    const { memory } = this;
    const claim = memory.open('reply', this);
    // A command may make several such requests, and must not wait for itself.
    this.releaseFinished();
    if (mayWait && !memory.tryGrow(claim, expectedBytes)) onWait?.();
    if (mayWait) await memory.untilGrown(claim, expectedBytes);
    try {
      const result = await run();
      memory.charge(claim, mayWait ? (bytesOf?.(result) ?? expectedBytes) : 0);
      return result;
    } finally {
      (this.finished ??= []).push(claim);
      if (this.isAborted) this.releaseFinished();
    }
  }

  /** Call it after `onOutput`, so that no other request is granted the same bytes in between. */
  releaseFinished(): void {
    const { finished = [] } = this;
    this.finished = undefined;
    for (const claim of finished) this.memory.release(claim);
  }

  /** @param bytes The replies that wait for nothing but the client. */
  onOutput(bytes: number): void {
    const { memory, output } = this;
    // The connection starts no request from this size on, so the claim ends once the client reads.
    if (bytes >= LIMITS.maxRedisUnsentBytes) {
      this.output ??= memory.open('reply', this);
      memory.awaitClient(this.output, this.client);
      memory.charge(this.output, bytes);
    } else if (output !== undefined) {
      this.output = undefined;
      memory.release(output);
    }
  }
}
