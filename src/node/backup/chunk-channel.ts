/**
 * Passes the chunks of one conversion thread to the thread that writes the file. The bytes go through a ring of slots in
 * shared memory, and a message describes each. The sender blocks while all slots are in use, which bounds memory.
 *
 * Transferring buffers would save one copy, but once a thread has detached any, V8 checks every access to a typed array
 * there, and the receiver may be a node's main thread.
 */
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { setBytes } from '../../base/bytes.js';
import { DcacheError, type ErrorCode } from '../../base/errors.js';
import type { OmissionTotals } from '../../base/omission-report.js';
import { CHUNK_BYTES, type KeyChunk } from '../../redis/backup/convert-share.js';
import { crc64 } from '../../redis/rdb/crc64.js';
import type { RdbPart } from '../../redis/rdb/write-rdb.js';

const SLOTS = 4;
/** A longer chunk takes several slots. */
const SLOT_BYTES = 3 * CHUNK_BYTES;
/** Replaces the number of released slots once the receiver has closed. */
const CLOSED = -1;

export interface SenderEnd {
  /** It must be transferred. */
  readonly port: MessagePort;
  readonly ring: Uint8Array;
  /** The number of slots that the receiver has released so far. */
  readonly released: Int32Array;
}

type End = { readonly type: 'end'; readonly omissions: OmissionTotals };
type Failure = { readonly type: 'failure'; readonly code: ErrorCode; readonly message: string };
type Chunk = { readonly type: 'chunk' } & KeyChunk & RdbPart;
type Message = (Omit<Chunk, 'bytes'> & { readonly length: number }) | End | Failure;

const offsetOf = (slot: number): number => (slot % SLOTS) * SLOT_BYTES;

export class ChunkSender {
  private readonly channel: SenderEnd;
  private sent = 0;

  constructor(channel: SenderEnd) {
    this.channel = channel;
  }

  /** Copies the chunk. Returns false if the receiver has closed. */
  send({ bytes, keys, endsKey }: KeyChunk): boolean {
    const { ring, released } = this.channel;
    let at = 0;
    do {
      while (this.sent >= SLOTS && Atomics.wait(released, 0, this.sent - SLOTS) !== 'not-equal');
      if (Atomics.load(released, 0) === CLOSED) return false;
      const part = bytes.subarray(at, (at += SLOT_BYTES));
      setBytes(ring, part, offsetOf(this.sent++));
      const isLast = at >= bytes.length;
      const { length } = part;
      this.post({ type: 'chunk', length, checksum: crc64(part), keys: isLast ? keys : 0, endsKey: isLast && endsKey });
    } while (at < bytes.length);
    return true;
  }

  end(message: End | Failure): void {
    this.post(message);
  }

  private post(message: Message): void {
    this.channel.port.postMessage(message);
  }
}

export class ChunkReceiver {
  readonly senderEnd: SenderEnd;
  private readonly port: MessagePort;
  /** The sender posts at most one message for each slot, and its end. */
  private readonly messages: Message[] = [];
  private failure: DcacheError | undefined;
  private wake: (() => void) | undefined;
  private received = 0;

  constructor() {
    const { port1, port2 } = new MessageChannel();
    const ring = new Uint8Array(new SharedArrayBuffer(SLOTS * SLOT_BYTES));
    this.senderEnd = { port: port2, ring, released: new Int32Array(new SharedArrayBuffer(4)) };
    this.port = port1.on('message', (message: Message) => {
      this.messages.push(message);
      this.wake?.();
    });
  }

  /** Releases the previous chunk, and resolves with the next. Rejects with the sender's failure. */
  async next(): Promise<Chunk | End> {
    this.release(this.received);
    while (this.failure === undefined) {
      const message = this.messages.shift();
      if (message === undefined) await new Promise<void>((resolve) => (this.wake = resolve));
      else if (message.type === 'failure') this.fail(new DcacheError(message.code, message.message));
      else if (message.type === 'end') return message;
      else {
        const at = offsetOf(this.received++);
        return { ...message, bytes: this.senderEnd.ring.subarray(at, at + message.length) };
      }
    }
    throw this.failure;
  }

  fail(failure: DcacheError): void {
    this.failure ??= failure;
    this.wake?.();
  }

  /** Makes the sender stop at its next chunk. */
  close(): void {
    this.release(CLOSED);
    this.port.close();
  }

  private release(count: number): void {
    Atomics.store(this.senderEnd.released, 0, count);
    Atomics.notify(this.senderEnd.released, 0);
  }
}
