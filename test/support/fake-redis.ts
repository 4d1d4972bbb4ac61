/** A fake Redis server. It holds keys of any type, and the test can override its replies. */
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { RequestParser } from '../../src/redis/resp/request-parser.js';

export interface FakeKey {
  /** As TYPE answers; a string if left out. */
  readonly type?: string;
  readonly value?: string | Buffer;
  readonly ttlMs?: number;
}

/**
 * The bytes of a reply. `hang up` closes the connection, `silence` leaves it open, and undefined replies as Redis
 * would.
 */
export type Answer = string | undefined;

const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n';

export class FakeRedis {
  /** In Latin-1, as names of keys are. */
  readonly keys = new Map<string, FakeKey>();
  /** Called with each command, its name in capitals. */
  answer: (name: string, args: readonly string[]) => Answer = () => undefined;
  private readonly server: Server;
  private readonly sockets = new Set<Socket>();

  private constructor() {
    this.server = createServer((socket) => this.serve(socket));
  }

  static async open(keys: Readonly<Record<string, FakeKey>> = {}): Promise<FakeRedis> {
    const redis = new FakeRedis();
    for (const [name, key] of Object.entries(keys)) redis.keys.set(name, key);
    await new Promise<void>((resolve) => redis.server.listen(0, '127.0.0.1', resolve));
    return redis;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  get connections(): number {
    return this.sockets.size;
  }

  async close(): Promise<void> {
    for (const socket of this.sockets) socket.destroy();
    await new Promise((resolve) => this.server.close(resolve));
  }

  private serve(socket: Socket): void {
    const parser = new RequestParser();
    this.sockets.add(socket);
    socket.on('error', () => undefined); // it is closed then
    socket.on('close', () => this.sockets.delete(socket));
    socket.on('data', (bytes) => {
      parser.push(bytes);
      for (let request = parser.next(); request !== undefined; request = parser.next()) {
        const [name = '', ...args] = request.args.map((arg) => arg.toString('latin1'));
        const answer = this.answer(name.toUpperCase(), args) ?? this.defaultReply(name.toUpperCase(), args);
        if (answer === 'hang up') return void socket.destroy();
        if (answer !== 'silence') socket.write(answer, 'latin1');
      }
    });
  }

  private defaultReply(name: string, [first = '', ...rest]: readonly string[]): string {
    const key = this.keys.get(first);
    const value = key?.value?.toString('latin1') ?? '';
    const isOther = key?.type !== undefined && key.type !== 'string';
    switch (name) {
      case 'AUTH':
      case 'SELECT':
        return '+OK\r\n';
      case 'INFO':
        return bulk('');
      case 'DBSIZE':
        return `:${this.keys.size}\r\n`;
      case 'SCAN':
        return `*2\r\n${bulk('0')}*${this.keys.size}\r\n${[...this.keys.keys()].map(bulk).join('')}`;
      case 'TYPE':
        return `+${key === undefined ? 'none' : (key.type ?? 'string')}\r\n`;
      case 'PTTL':
        return `:${key === undefined ? -2 : (key.ttlMs ?? -1)}\r\n`;
      case 'STRLEN':
        return isOther ? WRONG_TYPE : `:${value.length}\r\n`;
      case 'GETRANGE':
        return isOther ? WRONG_TYPE : bulk(value.slice(Number(rest[0]), Number(rest[1]) + 1));
      case 'GET':
        if (isOther) return WRONG_TYPE;
        return key === undefined ? '$-1\r\n' : bulk(value);
      default:
        return `-ERR unknown command '${name}'\r\n`;
    }
  }
}

export function bulk(text: string): string {
  return `$${text.length}\r\n${text}\r\n`;
}
