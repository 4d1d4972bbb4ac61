/**
 * Writes to a socket with one system call if nothing is queued in it. `socket.write` makes the same call, but creates a
 * native request object and several others around it. With TLS, on Windows, or if a later Node hides the descriptor,
 * everything goes through the stream.
 */
import { writeSync, writevSync } from 'node:fs';
import type { Socket } from 'node:net';
import { EMPTY_BYTES } from '../../base/bytes.js';

interface SocketInternals extends Socket {
  readonly encrypted?: boolean;
  readonly _handle?: { readonly fd?: number } | null;
}

/**
 * Returns how much of `bytes[from..to)` the kernel has taken, which `socket.bytesWritten` does not count. The caller passes
 * the rest to `socket.write`.
 * @param bytes A list is written as a whole, with one vectored write.
 */
export function tryWrite(
  socket: SocketInternals,
  bytes: Uint8Array | readonly Uint8Array[],
  from = 0,
  to = bytes.length,
): number {
  if (socket.encrypted === true || socket.connecting || !socket.writable || socket.writableLength > 0) return 0;
  const fd = socket._handle?.fd ?? -1;
  if (fd < 0) return 0;
  try {
    return ArrayBuffer.isView(bytes) ? writeSync(fd, bytes, from, to - from) : writevSync(fd, bytes);
  } catch {
    // The stream waits if the kernel's buffer is full, and reports a broken connection.
    return 0;
  }
}

/**
 * Destroys the socket if its peer has reset it. While a socket is not read, only a write reports that. This one is empty,
 * and bypasses TLS, which would drop its error.
 */
export function destroyIfReset(socket: SocketInternals): void {
  const fd = socket._handle?.fd ?? -1;
  if (fd < 0 || !socket.writable) return;
  try {
    writeSync(fd, EMPTY_BYTES);
  } catch (error) {
    if (error instanceof Error && 'code' in error && (error.code === 'EPIPE' || error.code === 'ECONNRESET'))
      socket.destroy(error);
  }
}
