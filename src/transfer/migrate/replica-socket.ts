/** Speaks the replica's side of Redis' replication protocol on one connection. */
import type { Socket } from 'node:net';
import { DcacheError } from '../../base/errors.js';
import { PLAIN, TlsDialer } from '../../net/security/dialer.js';
import { nameOf, type RedisAddress } from '../redis-source/address.js';
import { NO_PASSWORD_ERROR } from '../redis-source/connection.js';
import { connectionProblem, replyProblem } from '../redis-source/problems.js';

/** This is Redis' own `repl-timeout`. A primary pings every ten seconds. */
const REPL_TIMEOUT_MS = 60_000;
const MAX_LINE_BYTES = 64 * 1024;

/** The server does not accept replicas, or not with this user. */
export class PsyncDenied extends DcacheError {
  constructor(name: string, reply: string) {
    super('NOT_ALLOWED', `${name} denies PSYNC (${reply.slice(0, 200)})`);
  }
}

/** A position in the replication stream of a primary. */
export interface ReplicationPoint {
  readonly id: string;
  readonly offset: number;
}

export class ReplicaSocket {
  private readonly address: RedisAddress;
  private readonly name: string;
  private readonly socket: Socket;
  private readonly chunks: AsyncIterator<Buffer, undefined>;
  private unread: Buffer = Buffer.of();

  constructor(address: RedisAddress, timeoutMs: number) {
    const { host, port, isTls } = address;
    const socket = (isTls ? new TlsDialer(() => ({})) : PLAIN).connect({ host, port });
    socket.setTimeout(timeoutMs, () => socket.destroy(new Error('ETIMEDOUT')));
    socket.once('connect', () => socket.setTimeout(0));
    this.address = address;
    this.name = nameOf(address);
    this.socket = socket;
    this.chunks = socket[Symbol.asyncIterator]();
  }

  /** Asks for the stream after `known`. If `isFull` is set, a snapshot comes first, and the stream continues from it. */
  async sync(known?: ReplicationPoint): Promise<ReplicationPoint & { readonly isFull: boolean }> {
    const { user, password } = this.address;
    const login = password === '' ? '' : await this.ask('AUTH', ...(user === '' ? [] : [user]), password);
    if (login.startsWith('-') && !NO_PASSWORD_ERROR.test(login))
      throw replyProblem(this.name, new Error(login.slice(1)));
    const capabilities = await this.ask('REPLCONF', 'capa', 'eof', 'capa', 'psync2');
    if (capabilities.startsWith('-')) throw this.refusal(capabilities);
    // Valkey sends field TTLs only to a replica of version 9. Redis refuses the option, which does no harm.
    await this.ask('REPLCONF', 'version', '9.0.0');
    const reply = await this.ask('PSYNC', known?.id ?? '?', `${known === undefined ? -1 : known.offset + 1}`);
    const [word, id, offset] = reply.split(' ');
    if (word === '+FULLRESYNC' && id !== undefined) return { id, offset: Number(offset), isFull: true };
    if (word === '+CONTINUE' && known !== undefined) return { id: id ?? known.id, offset: known.offset, isFull: false };
    throw this.refusal(reply);
  }

  /** Yields the RDB file, which is preceded by its length or enclosed in two random marks. */
  async *snapshot(): AsyncGenerator<Buffer> {
    const header = await this.line();
    if (header.startsWith('$EOF:')) return yield* this.until(Buffer.from(header.slice('$EOF:'.length), 'latin1'));
    if (!/^\$\d+$/.test(header)) throw replyProblem(this.name, new Error(header.slice(1, 200)));
    for (let left = Number(header.slice(1)); left > 0;) {
      const chunk = await this.read();
      this.unread = chunk.subarray(left);
      yield chunk.subarray(0, left);
      left -= chunk.length;
    }
  }

  /** Returns the next bytes. Rejects with UNREACHABLE when the connection has ended. */
  async read(): Promise<Buffer> {
    const { unread, socket } = this;
    this.unread = Buffer.of();
    if (unread.length > 0) return unread;
    // The socket's own timeout would be reset by each acknowledgement.
    const timer = setTimeout(() => socket.destroy(new Error('silent for a minute')), REPL_TIMEOUT_MS);
    try {
      const { value } = await this.chunks.next();
      if (value === undefined) throw new Error('end of stream');
      return value;
    } catch (error) {
      throw connectionProblem(this.name, error as Error);
    } finally {
      clearTimeout(timer);
    }
  }

  acknowledge(offset: number): void {
    this.send(['REPLCONF', 'ACK', `${offset}`]);
  }

  close(): void {
    this.socket.destroy();
  }

  private refusal(reply: string): DcacheError {
    const text = reply.slice(1);
    const isTemporary = /^(?:LOADING|NOMASTERLINK|MASTERDOWN|BUSY)/.test(text);
    return isTemporary ? replyProblem(this.name, new Error(text)) : new PsyncDenied(this.name, text);
  }

  private async *until(mark: Buffer): AsyncGenerator<Buffer, void> {
    for (let held: Buffer = Buffer.of(); ;) {
      const bytes = Buffer.concat([held, await this.read()]);
      const at = bytes.indexOf(mark);
      if (at >= 0) {
        this.unread = bytes.subarray(at + mark.length);
        yield bytes.subarray(0, at);
        return;
      }
      held = bytes.subarray(-mark.length);
      yield bytes.subarray(0, -mark.length);
    }
  }

  private send(words: readonly string[]): void {
    const items = words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`);
    if (this.socket.writable) this.socket.write(`*${words.length}\r\n${items.join('')}`);
  }

  private ask(...words: string[]): Promise<string> {
    this.send(words);
    return this.line();
  }

  /** Skips the empty lines that a primary sends while it prepares the snapshot. */
  private async line(): Promise<string> {
    for (let text = ''; text.length < MAX_LINE_BYTES;) {
      const chunk = await this.read();
      const end = chunk.indexOf('\n');
      text += chunk.toString('latin1', 0, end < 0 ? chunk.length : end);
      if (end < 0) continue;
      this.unread = chunk.subarray(end + 1);
      if (text.trim() !== '') return text.trim();
    }
    throw connectionProblem(this.name, new Error('Protocol error'));
  }
}
