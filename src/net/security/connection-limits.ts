/**
 * Divides the limit of open files, so that connections can never take the descriptors that the journal, snapshots and peers need.
 *
 * A socket counts from the moment it is accepted, whatever it does afterwards. All client ports share one limit. A connection beyond it
 * is kept for a few seconds in a small reserve: long enough to be told why it is refused, or to turn out to be another node's, since
 * nodes reach each other at the client port too.
 */
import type { Socket } from 'node:net';
import { LIMITS } from '../../base/limits.js';
import type { ExcessConnection } from '../../service/access.js';
import type { PortGuard } from './port-guard.js';

/**
 * The descriptors reserved for the runtime's threads, the listeners, the Raft log, the journal, images and snapshots.
 */
const RESERVED_FILES = 96;
const MIN_CONNECTIONS = 16;
const PEER_SHARE = 1 / 16;
/**
 * The number of pools sized like `peers`: the control port, the data port, outgoing connections, the reserve of the
 * client ports, and handshakes at the HTTP port.
 */
const PEER_SIZED_POOLS = 5;
const EXCESS_MS = 5_000;

export interface ConnectionBudget {
  /** The connection limit for the client port and all Redis-protocol ports together. */
  readonly clients: number;
  /** The connection limit for each inter-node port, and for the reserve of the client ports. */
  readonly peers: number;
  readonly http: number;
}

export function planConnections(openFiles: number): ConnectionBudget {
  const peers = Math.max(MIN_CONNECTIONS, Math.min(4 * LIMITS.maxIncomingLinks, Math.floor(openFiles * PEER_SHARE)));
  const rest = openFiles - RESERVED_FILES - LIMITS.maxHttpConnections - PEER_SIZED_POOLS * peers;
  return { clients: Math.max(MIN_CONNECTIONS, rest), peers, http: LIMITS.maxHttpConnections + peers };
}

export class ConnectionLimit {
  private readonly max: number;
  private readonly reserve: number;
  private readonly onRefused: () => void;
  private open = 0;
  /** The connections in the reserve that have not been identified as a node's, oldest first. */
  private readonly excess = new Map<string, Excess>();
  private nodeConnections = 0;

  /**
   * @param reserve How many connections beyond `max` reach the port, marked as excess. Without a reserve they are
   *   closed immediately.
   */
  constructor(max: number, reserve = 0, onRefused: () => void = () => undefined) {
    this.max = max;
    this.reserve = reserve;
    this.onRefused = onRefused;
  }

  /** Puts the limit in front of the guard of a port. */
  guard(inner: PortGuard): PortGuard {
    return {
      watch: (onConnection) => {
        const accept = inner.watch((socket, identity) => {
          const excess = this.excess.size === 0 ? undefined : this.excess.get(nameOf(socket));
          if (identity.node === 'proven') excess?.keepForNode();
          onConnection(socket, excess === undefined ? identity : { ...identity, excess });
        });
        return (socket) => (this.admit(socket) ? accept(socket) : void socket.destroy());
      },
    };
  }

  private admit(socket: Socket): boolean {
    if (this.open < this.max) {
      this.open++;
      socket.once('close', () => this.open--);
      return true;
    }
    this.onRefused();
    if (this.excess.size + this.nodeConnections >= this.reserve) {
      const [oldest] = this.excess.values();
      if (oldest === undefined) return false;
      oldest.close();
    }
    this.addExcess(socket);
    return true;
  }

  private addExcess(socket: Socket): void {
    const name = nameOf(socket);
    const leave = (): boolean => {
      clearTimeout(timer);
      return this.excess.get(name) === excess && this.excess.delete(name);
    };
    const excess: Excess = {
      close: () => {
        leave();
        socket.destroy();
      },
      keepForNode: () => {
        if (!leave()) return;
        this.nodeConnections++;
        socket.once('close', () => this.nodeConnections--);
      },
    };
    const timer = setTimeout(() => excess.close(), EXCESS_MS).unref();
    socket.once('close', leave);
    this.excess.set(name, excess);
  }
}

interface Excess extends ExcessConnection {
  close(): void;
}

/** Returns a key for the connection, which is the same for a socket and for the TLS connection over it. */
function nameOf({ remoteAddress, remotePort, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localPort}`;
}
