/**
 * The connections that a port has accepted, whatever has become of them: in use, in the middle of a handshake, or silent since they began. A server
 * of Node waits for the other end of each when it closes, and the other end may be a program that is frozen.
 */
import type { Server, Socket } from 'node:net';

export class AcceptedSockets {
  private readonly open = new Set<Socket>();

  watch(server: Server): void {
    server.prependListener('connection', (socket: Socket) => {
      this.open.add(socket);
      socket.once('close', () => this.open.delete(socket));
    });
  }

  /** Resolves when all have ended: by themselves within `graceMs`, or by force. To be called when the port accepts no more. */
  async end(graceMs: number): Promise<void> {
    const ended = [...this.open].map((socket) => new Promise((resolve) => socket.once('close', resolve)));
    const timer = setTimeout(() => {
      for (const socket of this.open) socket.destroy();
    }, graceMs);
    await Promise.all(ended);
    clearTimeout(timer);
  }
}
