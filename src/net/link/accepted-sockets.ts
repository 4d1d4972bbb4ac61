/**
 * Tracks every connection that a port has accepted, whether it is in use, in a handshake, or has been silent from the
 * start. When a Node server closes, it waits for the other end of each connection, which may be a frozen client.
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

  /**
   * Resolves when all connections have closed, either by themselves within `graceMs` or by force. Call it once the port
   * has stopped accepting.
   */
  async end(graceMs: number): Promise<void> {
    const closed = [...this.open].map((socket) => new Promise((resolve) => socket.once('close', resolve)));
    const timer = setTimeout(() => {
      for (const socket of this.open) socket.destroy();
    }, graceMs);
    await Promise.all(closed);
    clearTimeout(timer);
  }
}
