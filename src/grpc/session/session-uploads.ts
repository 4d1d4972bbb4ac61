/**
 * Receives large values from one client. Each is announced with its request, granted oldest first as the session and
 * node budgets allow, reassembled from pieces, and then passed on with its request. Smaller values that arrived in one
 * message are passed on under the same budgets. A request has no effect until its value is complete: if the client
 * cancels, dies or is too slow, the partial value is dropped.
 */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ByteBudget } from '../../net/byte-budget.js';
import type { KvRequest } from '../../store/requests.js';
import { isCut, isStreamable, joinRequest, type StreamedRequest, type ValueRequest } from './large-requests.js';
import { IncomingValues } from './value-pieces.js';

/** The node's memory budgets for incoming values (LIMITS.maxLargeBytesInFlight), shared by all its sessions. */
export class LargeValueBudgets {
  readonly fromClients = new ByteBudget(LIMITS.maxLargeBytesInFlight);
  readonly fromNodes = new ByteBudget(LIMITS.maxLargeBytesInFlight);
  /** The budgets for values that arrived in one message. */
  readonly wholeFromClients = new ByteBudget(LIMITS.maxWholeBytesInFlight);
  readonly wholeFromNodes = new ByteBudget(LIMITS.maxWholeBytesInFlight);
  /** The total size of the values that are waiting for budget. */
  waitingBytes = 0;
}

/** A request whose value is complete. */
export interface WholeUpload {
  readonly id: number;
  readonly request: KvRequest;
  readonly forwarded: boolean;
  /** The time left until the request's deadline. */
  readonly timeLeftMs: number;
  /** Must be called when the request has completed and its value is no longer needed. */
  readonly release: () => void;
}

export interface SessionUploadsDeps {
  readonly budgets: LargeValueBudgets;
  /** Throws a DcacheError if the request would be invalid with a value of this size. */
  check(request: KvRequest, valueBytes: number): void;
  /** Called when the value of that request may be sent. */
  onGrant(id: number): void;
  onWhole(upload: WholeUpload): void;
  /** Called when the request is refused, and so definitely has no effect. */
  onRefused(id: number, error: DcacheError): void;
}

/**
 * The size above which a value counts against the budgets. While a value is processed it exists in several copies: in
 * the log, and on its way to other nodes and to disk.
 */
const COUNTED_BYTES = 32 * 1024;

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
  release: () => void;
  /** Called when the upload is passed on, rejected or dropped. */
  onForgotten: () => void;
  isGranted: boolean;
}

export class SessionUploads {
  private readonly deps: SessionUploadsDeps;
  private readonly sessionBudget = new ByteBudget(LIMITS.maxLargeBytesPerSession);
  private readonly uploads = new Map<number, Upload>();
  private readonly incoming = new IncomingValues();

  constructor(deps: SessionUploadsDeps) {
    this.deps = deps;
  }

  get count(): number {
    return this.uploads.size;
  }

  /**
   * @param request The request without its value, whose `valueBytes` bytes follow.
   * @throws DcacheError if the request can be refused immediately.
   */
  announce(id: number, request: KvRequest, valueBytes: number, timeoutMs: number, forwarded: boolean): void {
    if (!isStreamable(request)) {
      throw new DcacheError('INVALID_ARGUMENT', `a ${request.type} has no value that could be streamed`);
    }
    if (!isCut(request)) throw new DcacheError('INVALID_ARGUMENT', 'a streamed value must not also be in its request');
    if (request.type === 'transaction') checkProgram(valueBytes, forwarded);
    else this.deps.check(request, valueBytes);
    if (this.uploads.size >= LIMITS.maxAnnouncedValues) {
      throw new DcacheError(
        'OVERLOADED',
        `${this.uploads.size} values of this session wait to be sent, the limit is ${LIMITS.maxAnnouncedValues}; wait for some of them`,
      );
    }
    const upload = this.begin(id, request, timeoutMs, forwarded);
    this.reserve(upload, valueBytes, () => {
      this.incoming.expect(id, valueBytes);
      this.deps.onGrant(id);
    });
  }

  /**
   * Passes on a request with its value once there is memory to process it, possibly immediately.
   * @throws DcacheError with OVERLOADED if too many bytes are waiting.
   */
  addWhole(id: number, request: ValueRequest, timeoutMs: number, forwarded: boolean): void {
    const { budgets } = this.deps;
    const { value } = request;
    if (budgets.waitingBytes + value.length > LIMITS.maxRequestBytesInFlight) {
      throw new DcacheError(
        'OVERLOADED',
        `values of ${budgets.waitingBytes} bytes are queued on this node, the limit is ` +
          `${LIMITS.maxRequestBytesInFlight}; retry shortly`,
      );
    }
    const upload = this.begin(id, request, timeoutMs, forwarded);
    budgets.waitingBytes += value.length;
    upload.onForgotten = () => (budgets.waitingBytes -= value.length);
    const budget = forwarded ? budgets.wholeFromNodes : budgets.wholeFromClients;
    upload.release = budget.take(value.length, () => this.finish(id, upload, value));
  }

  /** @throws DcacheError with INVALID_ARGUMENT for a piece that was not granted or is too long. */
  onPiece(id: number, data: Uint8Array): void {
    const upload = this.uploads.get(id);
    if (upload === undefined) return; // refused or given up meanwhile
    if (!upload.isGranted) throw new DcacheError('INVALID_ARGUMENT', `the value of request ${id} is not granted yet`);
    const value = this.incoming.add(id, data);
    if (value !== undefined) this.finish(id, upload, value);
  }

  /** Drops an upload whose request the client has cancelled. */
  drop(id: number): void {
    const upload = this.uploads.get(id);
    if (upload === undefined) return;
    this.forget(id, upload);
    upload.release();
  }

  dropAll(): void {
    for (const id of [...this.uploads.keys()]) this.drop(id);
  }

  private begin(id: number, request: StreamedRequest, timeoutMs: number, forwarded: boolean): Upload {
    if (this.uploads.has(id)) throw new DcacheError('INVALID_ARGUMENT', `the request id ${id} is used twice`);
    const timer = setTimeout(() => this.onTooSlow(id, timeoutMs), timeoutMs);
    const deadlineMs = performance.now() + timeoutMs;
    const nothing = (): void => undefined;
    const upload: Upload = {
      request,
      forwarded,
      deadlineMs,
      timer,
      release: nothing,
      onForgotten: nothing,
      isGranted: false,
    };
    this.uploads.set(id, upload);
    return upload;
  }

  private reserve(upload: Upload, bytes: number, onGranted: () => void): void {
    const { budgets } = this.deps;
    const nodeBudget = upload.forwarded ? budgets.fromNodes : budgets.fromClients;
    let ofNode = (): void => undefined;
    const ofSession = this.sessionBudget.take(bytes, () => {
      // Still inside of `take` when there is room at once.
      ofNode = nodeBudget.take(bytes, () => {
        upload.isGranted = true;
        onGranted();
      });
    });
    upload.release = () => {
      ofNode();
      ofSession();
    };
  }

  private finish(id: number, upload: Upload, value: Uint8Array): void {
    this.forget(id, upload);
    const timeLeftMs = Math.max(1, Math.floor(upload.deadlineMs - performance.now()));
    // Asked for late: it may be granted before `reserve` has returned.
    const release = (): void => upload.release();
    this.deps.onWhole({
      id,
      request: joinRequest(upload.request, value),
      forwarded: upload.forwarded,
      timeLeftMs,
      release,
    });
    // A staged batch may run for minutes. From here on, the limit of requests in flight bounds its memory.
    if (upload.request.type === 'transaction') release();
  }

  private onTooSlow(id: number, timeoutMs: number): void {
    const isGranted = this.uploads.get(id)?.isGranted === true;
    this.drop(id);
    const what = isGranted
      ? `the value did not arrive within ${timeoutMs} ms`
      : `there was no memory for the value within ${timeoutMs} ms: too many large values are in flight`;
    this.deps.onRefused(id, new DcacheError('OVERLOADED', `${what}; nothing was changed, retry with a longer timeout`));
  }

  private forget(id: number, upload: Upload): void {
    clearTimeout(upload.timer);
    this.uploads.delete(id);
    upload.onForgotten();
    this.incoming.drop(id);
  }
}
