/** Pipelines the requests of many callers on one connection. No request is sent twice. */
import { DcacheError } from '../../src/base/errors.js';
import { RedisSocket, request } from './redis-socket.js';

export class RedisPipeline {
  private readonly socket: RedisSocket;
  /** In the order of their requests. */
  private readonly waiting: { readonly resolve: (reply: string) => void; readonly reject: (error: Error) => void }[] =
    [];
  private hasEnded = false;
  private isAbandoned = false;

  private constructor(socket: RedisSocket) {
    this.socket = socket;
    void this.read();
  }

  /** Rejects with UNREACHABLE. */
  static async open(address: string): Promise<RedisPipeline> {
    try {
      return new RedisPipeline(await RedisSocket.open(address));
    } catch (error) {
      throw new DcacheError('UNREACHABLE', `${address} takes no connection`, { cause: error });
    }
  }

  /** The reply as it came. Rejects with UNREACHABLE when nothing was sent, OUTCOME_UNKNOWN or DEADLINE_EXCEEDED when no reply came. */
  ask(words: readonly string[], deadlineMs: number): Promise<string> {
    if (this.hasEnded) return Promise.reject(new DcacheError('UNREACHABLE', 'the connection had ended before'));
    return new Promise((resolve, reject) => {
      const timer = setTimeout(
        () => reject(new DcacheError('DEADLINE_EXCEEDED', 'no reply came in time')),
        Math.max(0, deadlineMs - performance.now()),
      );
      const settle =
        <Outcome>(settle: (outcome: Outcome) => void) =>
        (outcome: Outcome): void => {
          clearTimeout(timer);
          settle(outcome);
        };
      this.waiting.push({ resolve: settle(resolve), reject: settle(reject) });
      this.socket.send(request(...words));
    });
  }

  /** Sends nothing more, and closes after the last pending reply. */
  leave(): void {
    this.isAbandoned = true;
    if (this.waiting.length === 0) this.close();
  }

  close(): void {
    this.socket.close();
  }

  private async read(): Promise<void> {
    try {
      for (;;) {
        const reply = await this.socket.reply();
        this.waiting.shift()?.resolve(reply);
        if (this.isAbandoned && this.waiting.length === 0) this.close();
      }
    } catch {
      this.hasEnded = true;
      this.close();
      const reason = 'the connection ended before the reply';
      for (const { reject } of this.waiting.splice(0)) reject(new DcacheError('OUTCOME_UNKNOWN', reason));
    }
  }
}
