/**
 * What an accepted socket reads, in memory that all of them share. Node gives each read 64 KiB of fresh memory and a way through its streams, which is a
 * fifth of what a lone get costs a node. Its option `onread` spares both, but is offered only for sockets that one connects oneself. So it is set here
 * behind Node's back; with TLS, and where a later Node has moved it, the socket stays a stream.
 */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { gathering } from '../actors/runtime/flush-policy.js';

const INBOX = Buffer.allocUnsafeSlow(64 * 1024);

export interface SocketReader {
  /** Handed over. */
  onBytes(bytes: Buffer): void;
  /** `inbox[0..count)` is borrowed for the call. */
  onInbox(inbox: Buffer, count: number): void;
}

/** In place of a listener to 'data'. The socket is paused, resumed and ended as ever. */
export function readSocket(socket: Socket, reader: SocketReader): void {
  const onBytes = (bytes: Buffer): void => reader.onBytes(bytes);
  const onCount = (count: number): void => reader.onInbox(INBOX, count);
  let mayChange = !(socket instanceof TLSSocket);
  // Not while the stream is at work, is paused or holds something: it would begin to read by itself, or be overtaken.
  const maybeChange = (): void => {
    if (!mayChange || socket.isPaused() || socket.readableLength > 0) return;
    mayChange = false;
    useInbox(socket, (count) => gathering.read(onCount, count));
  };
  socket.on('data', (bytes) => {
    if (mayChange) setImmediate(maybeChange);
    gathering.read(onBytes, bytes);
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
