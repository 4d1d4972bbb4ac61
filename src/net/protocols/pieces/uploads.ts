/**
 * Receives large values from one client. Each is announced with its request, granted as the node's working
 * memory allows, reassembled from pieces, and then passed on with its request. Smaller values that arrived in one
 * message are passed on under the same budget. A request has no effect until its value is complete: if the client
 * cancels, dies or is too slow, the partial value is dropped.
 */
import { keyLocked } from '../../../actors/data/pending-request.js';
import type { Claim, Stage, WorkingMemory } from '../../../service/working-memory.js';
import type { BufferPool } from '../../../base/buffer-pool.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { isStripped, isStreamable, joinRequest, type StreamedRequest, type ValueRequest } from './large-requests.js';
import { IncomingValues } from './value-pieces.js';

/** A request whose value is complete. */
export interface CompleteUpload {
  readonly id: number;
  readonly request: KvRequest;
  readonly forwarded: boolean;
  /** The time left until the request's deadline. */
  readonly timeLeftMs: number;
  /** Must be called when the request has completed and its value is no longer needed. */
  readonly release: () => void;
}

export interface UploadsDeps {
  readonly memory: WorkingMemory;
  /** Lends the memory of values that arrive in pieces, if the owner releases them. */
  readonly buffers?: BufferPool;
  /** The size of the values that have arrived in one message and wait for memory, on all sessions of the node. */
  readonly queued: { bytes: number };
  /** The client's address, for the log. */
  readonly address: string;
  /** Throws a DcacheError if the request would be invalid with a value of this size. */
  check(request: KvRequest, valueBytes: number): void;
  /** Called when the value of that request may be sent. */
  onGrant(id: number): void;
  onComplete(upload: CompleteUpload): void;
  /** Called when the request is refused, and so definitely has no effect. */
  onRefused(id: number, type: KvRequest['type'], error: DcacheError): void;
}

/** The size above which a value needs a claim. */
const COUNTED_BYTES = 32 * 1024;
/** A value that is not processed in pieces exists in several copies: in the log, and on its way to other nodes and to disk. */
const INLINE_COPIES = 4;

/** Returns whether a value that arrived in one message is charged to a budget like one that arrives in pieces. */
export function hasCountedValue(request: KvRequest): request is ValueRequest {
  return (request.type === 'set' || request.type === 'append') && request.value.length > COUNTED_BYTES;
}

function checkProgram(bytes: number, forwarded: boolean): void {
  if (!forwarded) throw new DcacheError('INVALID_ARGUMENT', 'scripts are accepted only on the Redis port');
  if (bytes > LIMITS.maxStagedMessageBytes)
    throw new DcacheError(
      'VALUE_TOO_LARGE',
      `the program has ${bytes} bytes, at most ${LIMITS.maxStagedMessageBytes} are allowed`,
    );
}

interface Upload {
  readonly request: StreamedRequest;
  readonly forwarded: boolean;
  readonly deadlineMs: number;
  readonly timer: NodeJS.Timeout;
  readonly claim: Claim;
  /** Called when the upload is passed on, rejected or dropped. */
  onRemoved: () => void;
  isGranted: boolean;
}

export class Uploads {
  private readonly deps: UploadsDeps;
  private readonly uploads = new Map<number, Upload>();
  private readonly incoming = new IncomingValues();
  private receivedBytes = 0;

  constructor(deps: UploadsDeps) {
    this.deps = deps;
  }

  get count(): number {
    return this.uploads.size;
  }

  has(id: number): boolean {
    return this.uploads.has(id);
  }

  /**
   * @param request The request without its value, whose `valueBytes` bytes follow.
   * @throws DcacheError if the request can be refused immediately.
   */
  announce(id: number, request: KvRequest, valueBytes: number, timeoutMs: number, forwarded: boolean): void {
    if (!isStreamable(request)) {
      throw new DcacheError('INVALID_ARGUMENT', `a ${request.type} has no value that could be streamed`);
    }
    if (!isStripped(request))
      throw new DcacheError('INVALID_ARGUMENT', 'a streamed value must not also be in its request');
    if (request.type === 'transaction') checkProgram(valueBytes, forwarded);
    else this.deps.check(request, valueBytes);
    if (this.uploads.size >= LIMITS.maxAnnouncedValues) {
      throw new DcacheError(
        'OVERLOADED',
        `${this.uploads.size} values of this connection wait to be sent, the limit is ${LIMITS.maxAnnouncedValues}; wait for some of them`,
      );
    }
    const stage = request.type === 'transaction' ? 'program' : forwarded ? 'forwarded-input' : 'input';
    const upload = this.begin(id, request, timeoutMs, forwarded, stage);
    this.reserve(upload, valueBytes, () => {
      const { memory, address } = this.deps;
      const onStalled = (): void =>
        this.refuse(id, request, 'the value arrived too slowly while others waited for its memory');
      memory.awaitClient(upload.claim, { address, onStalled, transferredBytes: () => this.receivedBytes });
      upload.isGranted = true;
      this.incoming.expect(id, valueBytes, this.deps.buffers);
      this.deps.onGrant(id);
    });
  }

  /**
   * Passes on a request with its value once there is memory to process it, possibly immediately.
   * @throws DcacheError with OVERLOADED if too many bytes are waiting.
   */
  addInline(id: number, request: ValueRequest, timeoutMs: number, forwarded: boolean): void {
    const { value } = request;
    const { queued } = this.deps;
    if (queued.bytes + value.length > LIMITS.maxRequestBytesInFlight) {
      throw new DcacheError(
        'OVERLOADED',
        `values of ${queued.bytes} bytes are queued on this node, the limit is ` +
          `${LIMITS.maxRequestBytesInFlight}; retry shortly`,
      );
    }
    const upload = this.begin(id, request, timeoutMs, forwarded, forwarded ? 'forwarded-value' : 'value');
    queued.bytes += value.length;
    upload.onRemoved = () => (queued.bytes -= value.length);
    this.reserve(upload, INLINE_COPIES * value.length, () => this.finish(id, upload, value));
  }

  /** @throws DcacheError with INVALID_ARGUMENT for a piece that was not granted or is too long. */
  onPiece(id: number, data: Uint8Array): void {
    const upload = this.uploads.get(id);
    if (upload === undefined) return; // The upload was refused or abandoned meanwhile.
    if (!upload.isGranted) throw new DcacheError('INVALID_ARGUMENT', `the value of request ${id} is not granted yet`);
    this.receivedBytes += data.length;
    const value = this.incoming.add(id, data);
    if (value !== undefined) this.finish(id, upload, value);
  }

  /** Drops an upload whose request the client has cancelled. */
  drop(id: number): void {
    const upload = this.uploads.get(id);
    if (upload === undefined) return;
    this.remove(id, upload);
    this.deps.memory.release(upload.claim);
  }

  dropAll(): void {
    for (const id of [...this.uploads.keys()]) this.drop(id);
  }

  private begin(id: number, request: StreamedRequest, timeoutMs: number, forwarded: boolean, stage: Stage): Upload {
    if (this.uploads.has(id)) throw new DcacheError('INVALID_ARGUMENT', `the request id ${id} is used twice`);
    const timer = setTimeout(() => this.onTooSlow(id, request, timeoutMs), timeoutMs);
    const deadlineMs = performance.now() + timeoutMs;
    const upload: Upload = {
      request,
      forwarded,
      deadlineMs,
      timer,
      claim: this.deps.memory.open(stage, this),
      onRemoved: () => undefined,
      isGranted: false,
    };
    this.uploads.set(id, upload);
    // The deadline of another node cannot be extended from here, so its request is returned in time, and is sent again.
    upload.claim.onWaiting = () => {
      if (!forwarded || deadlineMs - performance.now() > timeoutMs / 2) return;
      this.drop(id);
      this.deps.onRefused(id, request.type, keyLocked());
    };
    return upload;
  }

  private reserve(upload: Upload, bytes: number, onGranted: () => void): void {
    if (this.deps.memory.grow(upload.claim, bytes, onGranted)) onGranted();
  }

  private finish(id: number, upload: Upload, value: Uint8Array): void {
    const { memory } = this.deps;
    const { claim, forwarded } = upload;
    this.remove(id, upload);
    memory.awaitClient(claim, undefined);
    const timeLeftMs = Math.max(1, Math.floor(upload.deadlineMs - performance.now()));
    const release = (): void => memory.release(claim);
    this.deps.onComplete({ id, request: joinRequest(upload.request, value), forwarded, timeLeftMs, release });
  }

  private onTooSlow(id: number, request: KvRequest, timeoutMs: number): void {
    const isGranted = this.uploads.get(id)?.isGranted === true;
    const what = isGranted
      ? `the value did not arrive within ${timeoutMs} ms`
      : `there was no memory for the value within ${timeoutMs} ms: too many large values are in flight`;
    this.refuse(id, request, what, 'retry with a longer timeout');
  }

  private refuse(id: number, { type }: KvRequest, problem: string, advice = 'retry'): void {
    this.drop(id);
    this.deps.onRefused(id, type, new DcacheError('OVERLOADED', `${problem}; nothing was changed, ${advice}`));
  }

  private remove(id: number, upload: Upload): void {
    clearTimeout(upload.timer);
    this.uploads.delete(id);
    upload.onRemoved();
    this.incoming.drop(id);
  }
}
