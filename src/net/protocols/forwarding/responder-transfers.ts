/**
 * This module handles large values at the responding end of a link. Each request still ends exactly once, with an
 * answer or with the last piece of its value, because the requester then reuses its id.
 */
import { type RpcServer, requestTimeout } from '../../../actors/rpc-server.js';
import { copyBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import type { PinnedValue } from '../../../protocol/replies.js';
import type { KvRequest } from '../../../protocol/requests.js';
import type { AuthContext } from '../../../service/access.js';
import { LinkFault } from '../../link/frame.js';
import type { Link } from '../../link/link.js';
import { StalledValues } from '../pieces/stalled-values.js';
import { type CompleteUpload, Uploads } from '../pieces/uploads.js';
import { DOWNLOAD_GRACE_MS } from '../pieces/value-pieces.js';
import { isSmall } from './kv-frames.js';
import { PieceStream } from './piece-stream.js';
import type { TransferMessage } from './transfer-frames.js';

export interface ResponderTransfersDeps {
  readonly link: Link;
  readonly service: RpcServer;
  readonly authContext: AuthContext;
  readonly forwards: boolean;
  /** Receives a write whose value is in a pooled buffer of its own. */
  readonly onUploaded: (upload: CompleteUpload) => void;
  readonly onFailed: (id: number, error: DcacheError) => void;
  /** Called when `isSending` may have turned false without a failure. */
  readonly onDrained: () => void;
}

export class ResponderTransfers {
  readonly stream: PieceStream;
  private readonly deps: ResponderTransfersDeps;
  private readonly uploads: Uploads;
  private readonly stalled: StalledValues;
  /** For each download in progress, the function that cancels its deadline. */
  private readonly downloads = new Map<number, () => void>();
  private acceptsUploads = true;

  constructor(deps: ResponderTransfersDeps) {
    const { link, service, authContext, onDrained } = deps;
    const { memory } = service;
    this.deps = deps;
    this.stream = new PieceStream({
      link,
      scheduler: eventLoopScheduler,
      buffers: memory.buffers,
      onMessage: (message) => this.onMessage(message),
      onLastPiece: (id) => this.drop(id),
      onUndecodable: (id, error) => this.fail(id, error),
      onDrained,
    });
    this.stalled = new StalledValues({
      values: this.stream.outgoing,
      memory,
      scheduler: eventLoopScheduler,
      onRefused: (id, error) => this.fail(id, error),
    });
    this.uploads = new Uploads({
      memory,
      buffers: memory.buffers,
      queued: { bytes: 0 },
      address: authContext.address,
      check: (request, valueBytes) => service.check(authContext, request, valueBytes),
      onGrant: (id) => this.stream.send({ type: 'grant', id }),
      onComplete: deps.onUploaded,
      onRefused: (id, type, error) => this.refuse(id, type, error),
    });
  }

  get isSending(): boolean {
    return this.downloads.size > 0 || this.stream.isSending;
  }

  /** Answers a get, and takes ownership of the value. */
  announce(id: number, value: PinnedValue, version: number, timeoutMs: number): void {
    // A faulty requester may have used the id twice.
    this.drop(id);
    const limitMs = requestTimeout(timeoutMs) + DOWNLOAD_GRACE_MS;
    const expire = (): void =>
      this.fail(id, new DcacheError('DEADLINE_EXCEEDED', `the value was not read within ${limitMs} ms`));
    this.downloads.set(id, eventLoopScheduler.after(limitMs, expire));
    this.stream.outgoing.announce(id, value);
    this.stalled.watch();
    this.stream.send({ type: 'download', id, valueBytes: value.bytes, version });
  }

  /** Incomplete uploads are definitely not executed, as the link's final frame states. */
  stopUploads(): void {
    this.acceptsUploads = false;
    this.uploads.dropAll();
  }

  onClosed(): void {
    this.stalled.stop();
    this.stopUploads();
    for (const id of this.downloads.keys()) this.drop(id);
  }

  private onMessage(message: TransferMessage): void {
    const { type, id } = message;
    if (type === 'download') throw new LinkFault('malformed', 'a requester has announced a download');
    if (type === 'piece') this.uploads.onPiece(id, message.data);
    else if (type === 'upload' && this.acceptsUploads) this.onUpload(message);
    else if (type === 'cancel' && (this.uploads.has(id) || this.downloads.has(id)))
      this.fail(id, new DcacheError('CANCELLED', 'the requester has cancelled the transfer'));
  }

  private onUpload({ id, request, valueBytes, timeoutMs }: Extract<TransferMessage, { type: 'upload' }>): void {
    if (!('value' in request) || request.value.length > 0 || !isSmall(request))
      throw new LinkFault('malformed', `this ${request.type} cannot be sent in pieces`);
    const owned = { ...request, key: copyBytes(request.key), value: EMPTY_BYTES };
    try {
      this.uploads.announce(id, owned, valueBytes, requestTimeout(timeoutMs), this.deps.forwards);
    } catch (error) {
      this.refuse(id, request.type, this.deps.service.errors.failureOf(error, false));
    }
  }

  /** Counts and rejects a write that has not reached the service. */
  private refuse(id: number, type: KvRequest['type'], error: DcacheError): void {
    this.deps.service.counts.onAnswered(type, error.code, performance.now());
    this.deps.onFailed(id, error);
  }

  private fail(id: number, error: DcacheError): void {
    this.drop(id);
    this.deps.onFailed(id, error);
  }

  private drop(id: number): void {
    this.uploads.drop(id);
    this.downloads.get(id)?.();
    this.downloads.delete(id);
    this.stream.outgoing.drop(id);
  }
}
