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
  private chunks: Buffer[] = [];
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
    for (;;) {
      const end = endOfReply(this.received, 0);
      if (end !== undefined) {
        const reply = this.received.toString('latin1', 0, end);
        this.received = this.received.subarray(end);
        return reply;
      }
      if (!(await this.more())) throw new Error(`the connection ended after "${this.received.toString('latin1')}"`);
    }
  }

  /** All that comes until the other side hangs up. */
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
    this.received = Buffer.concat([this.received, ...this.chunks]);
    this.chunks = [];
    return true;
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

/** Behind the reply that begins at `from`; undefined while it is not whole. */
export function endOfReply(bytes: Buffer, from: number): number | undefined {
  const lineEnd = bytes.indexOf(CRLF, from);
  if (lineEnd < 0) return undefined;
  const type = String.fromCharCode(bytes[from] ?? 0);
  const count = Number(bytes.toString('latin1', from + 1, lineEnd));
  let at: number | undefined = lineEnd + 2;
  if (type === '$' || type === '=') {
    const end = count < 0 ? at : at + count + 2;
    return end <= bytes.length ? end : undefined;
  }
  const items = '*~>'.includes(type) ? count : type === '%' ? 2 * count : 0;
  for (let i = 0; i < items && at !== undefined; i++) at = endOfReply(bytes, at);
  return at;
}
