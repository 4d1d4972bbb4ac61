/**
 * A raw connection to a Redis port. It sends exactly the bytes that a test specifies, and returns the bytes received.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectSafely } from 'node:tls';
import { parseAddress } from '../../src/base/address.js';

const CRLF = '\r\n';

export class RedisSocket {
  readonly socket: Socket;
  private received = Buffer.alloc(0);
  /** The unused memory directly behind `received`. */
  private spareBytes = 0;
  private readonly chunks: Buffer[] = [];
  private hasEnded = false;
  private wake: (() => void) | undefined;

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (bytes) => {
      this.chunks.push(bytes);
      this.wake?.();
    });
    socket.on('error', () => undefined); // it is closed then
    socket.on('close', () => this.onEnd());
    socket.on('end', () => this.onEnd());
  }

  /** @param address host:port @param ca of a port that speaks TLS */
  static async open(address: string, ca?: string): Promise<RedisSocket> {
    const { host, port } = parseAddress(address) ?? {};
    if (host === undefined || port === undefined) throw new Error(`${address} is no address`);
    const socket = ca === undefined ? connect({ host, port, allowHalfOpen: true }) : connectSafely({ host, port, ca });
    const opened = ca === undefined ? 'connect' : 'secureConnect';
    await new Promise<void>((resolve, reject) => socket.once(opened, resolve).once('error', reject));
    return new RedisSocket(socket);
  }

  send(bytes: string | Uint8Array): void {
    this.socket.write(bytes);
  }

  /** Sends one request and resolves with the bytes of its reply. */
  async ask(...args: (string | Uint8Array)[]): Promise<string> {
    this.send(request(...args));
    return this.reply();
  }

  /** The next reply as it came, in Latin-1. Rejects when the connection ends before it is whole. */
  async reply(): Promise<string> {
    // The scan resumes where it stopped, so that a large reply takes linear time.
    const scan: Scan = { at: 0, items: 1 };
    while (!advance(this.received, scan)) {
      if (!(await this.more())) throw new Error(`the connection ended after "${this.received.toString('latin1')}"`);
    }
    const reply = this.received.toString('latin1', 0, scan.at);
    this.received = this.received.subarray(scan.at);
    return reply;
  }

  /** Returns everything received until the peer closes the connection. */
  async rest(): Promise<string> {
    while (await this.more());
    return this.received.toString('latin1');
  }

  close(): void {
    this.socket.destroy();
  }

  /** Waits for bytes; false after the last ones. */
  private async more(): Promise<boolean> {
    if (this.chunks.length === 0 && !this.hasEnded) {
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
    if (this.chunks.length === 0) return false;
    for (const chunk of this.chunks.splice(0)) this.append(chunk);
    return true;
  }

  private append(chunk: Buffer): void {
    let { received } = this;
    const length = received.length + chunk.length;
    if (chunk.length > this.spareBytes) {
      received = Buffer.allocUnsafe(2 * length);
      this.spareBytes = received.length - this.received.copy(received);
    }
    this.received = Buffer.from(received.buffer, received.byteOffset, length);
    this.spareBytes -= chunk.copy(this.received, length - chunk.length);
  }

  private onEnd(): void {
    this.hasEnded = true;
    this.wake?.();
  }
}

/** An array of bulk strings, as clients send requests. */
export function request(...args: (string | Uint8Array)[]): Buffer {
  const parts = args.map((arg) => Buffer.from(arg));
  const bulks = parts.flatMap((part) => [Buffer.from(`$${part.length}${CRLF}`), part, Buffer.from(CRLF)]);
  return Buffer.concat([Buffer.from(`*${args.length}${CRLF}`), ...bulks]);
}

/** Returns the end of the reply that begins at `from`, or undefined while it is incomplete. */
export function endOfReply(bytes: Buffer, from: number): number | undefined {
  const scan = { at: from, items: 1 };
  return advance(bytes, scan) ? scan.at : undefined;
}

/** A position within a reply, and the number of items that the reply has from there on. */
interface Scan {
  at: number;
  items: number;
}

/** Skips the items that have arrived, and returns whether the reply is complete. */
function advance(bytes: Buffer, scan: Scan): boolean {
  for (; scan.items > 0; scan.items--) {
    const lineEnd = bytes.indexOf(CRLF, scan.at);
    if (lineEnd < 0) return false;
    const type = String.fromCharCode(bytes[scan.at] ?? 0);
    const count = Number(bytes.toString('latin1', scan.at + 1, lineEnd));
    scan.at = lineEnd + 2;
    if ('$='.includes(type) && count >= 0) scan.at += count + 2;
    else if ('*~>%'.includes(type) && count > 0) scan.items += type === '%' ? 2 * count : count;
  }
  return scan.at <= bytes.length;
}
