/**
 * This module makes accepted sockets read into one shared buffer. Node gives each read 64 KiB of fresh memory and
 * passes it through its streams, which is a fifth of the cost of a single get. The `onread` option avoids both, but is
 * offered only for dialed sockets, so it is set here through Node's internals. With TLS, or if a later Node has changed
 * those internals, the socket stays a stream.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { flushPolicy } from '../../base/scheduling/flush-policy.js';

const INBOX = Buffer.allocUnsafeSlow(64 * 1024);

export interface SocketReader {
  /** Receives bytes that the reader then owns. */
  onBytes(bytes: Buffer): void;
  /** Receives `inbox[0..count)`, which is borrowed for the call. */
  onInbox(inbox: Buffer, count: number): void;
}

/** Replaces a 'data' listener. The socket is paused, resumed and ended as usual. */
export function readSocket(socket: Socket, reader: SocketReader): void {
  const onBytes = (bytes: Buffer): void => reader.onBytes(bytes);
  const onCount = (count: number): void => reader.onInbox(INBOX, count);
  let mayChange = !(socket instanceof TLSSocket);
  // A stream that is busy, paused or has buffered data would resume reading by itself, or be overtaken.
  const maybeChange = (): void => {
    if (!mayChange || socket.isPaused() || socket.readableLength > 0) return;
    mayChange = false;
    useInbox(socket, (count) => flushPolicy.read(onCount, count));
  };
  socket.on('data', (bytes) => {
    if (mayChange) setImmediate(maybeChange);
    flushPolicy.read(onBytes, bytes);
  });
}

function useInbox(socket: Socket, onRead: (count: number) => void): void {
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) => symbols.find((each) => each.description === name));
  const handle = Reflect.get(socket, '_handle') as { useUserBuffer?(buffer: Buffer): void } | null | undefined;
  if (buffer === undefined || callback === undefined || handle?.useUserBuffer === undefined) return;
  Reflect.set(socket, buffer, INBOX);
  Reflect.set(socket, callback, onRead);
  handle.useUserBuffer(INBOX);
}

interface SocketHandle {
  /** The TCP handle below a TLS handle. */
  readonly _parent?: SocketHandle;
  readonly bytesWritten?: number;
  readonly writeQueueSize?: number;
}

/**
 * Returns the bytes that the kernel has accepted for sending. Node's public counters advance only when a whole write has
 * completed, so they cannot tell a slow reader of a large reply from a frozen one.
 */
export function sentBytes(socket: Socket): number {
  const handle = Reflect.get(socket, '_handle') as SocketHandle | null | undefined;
  const { bytesWritten = socket.bytesWritten, writeQueueSize = socket.writableLength } =
    handle?._parent ?? handle ?? {};
  return bytesWritten - writeQueueSize;
}
