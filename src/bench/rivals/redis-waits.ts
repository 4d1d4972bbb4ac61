/**
 * Implements Redis SETs that complete when WAIT reports that all replicas have them. WAIT covers everything that its
 * connection has written and blocks the connection until then. So either each in-flight request has its own connection,
 * as in an application with a connection pool (`OwnConnections`), or SETs are batched on one connection, and all that
 * arrive during a WAIT share the next one (`SharedWaits`).
 */
import type { Redis } from 'ioredis';
import { DcacheError } from '../../base/errors.js';

const WAIT_TIMEOUT_MS = 5_000;

export interface AcknowledgedSets {
  /** Sets a key. Rejects with OUTCOME_UNKNOWN unless all replicas acknowledge it in time. */
  set(key: Buffer, value: Buffer): Promise<void>;
  close(): void;
}

interface WaitingSet {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** Sends SETs through one pipeline, with one WAIT at a time. */
export class SharedWaits implements AcknowledgedSets {
  private readonly client: Redis;
  private readonly replicas: number;
  private waiting: WaitingSet[] = [];
  private flushing = false;

  /**
   * Takes ownership of the connection.
   * @param replicas The number of replicas to wait for; 0 disables waiting.
   */
  constructor(client: Redis, replicas: number) {
    this.client = client;
    this.replicas = replicas;
  }

  async set(key: Buffer, value: Buffer): Promise<void> {
    if (this.replicas === 0) {
      await this.client.set(key, value);
      return;
    }
    await new Promise<void>((resolve, reject) => {
      this.waiting.push({ key, value, resolve, reject });
      if (this.flushing) return;
      this.flushing = true;
      setImmediate(() => void this.flush());
    });
  }

  close(): void {
    this.client.disconnect();
  }

  private async flush(): Promise<void> {
    while (this.waiting.length > 0) {
      const batch = this.waiting;
      this.waiting = [];
      try {
        await this.send(batch);
        for (const { resolve } of batch) resolve();
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.flushing = false;
  }

  private async send(batch: readonly WaitingSet[]): Promise<void> {
    const pipeline = this.client.pipeline();
    for (const { key, value } of batch) pipeline.set(key, value);
    const results = (await pipeline.wait(this.replicas, WAIT_TIMEOUT_MS).exec()) ?? [];
    for (const [error] of results) if (error !== null) throw error;
    checkReached(results.at(-1)?.[1], this.replicas);
  }
}

/** Uses one connection per in-flight request, including GETs, and one WAIT per SET. */
export class OwnConnections implements AcknowledgedSets {
  private readonly clients: readonly Redis[];
  private readonly free: Redis[];
  private readonly replicas: number;
  private readonly queue: ((client: Redis) => void)[] = [];

  /**
   * Takes ownership of the connections.
   * @param clients One connection per request that may be in flight. Further requests wait.
   */
  constructor(clients: readonly Redis[], replicas: number) {
    this.clients = clients;
    this.free = [...clients];
    this.replicas = replicas;
  }

  get(key: Buffer): Promise<Buffer | null> {
    return this.withClient((client) => client.getBuffer(key));
  }

  async set(key: Buffer, value: Buffer): Promise<void> {
    // Two plain commands need fewer promises than a pipeline, and are still sent together.
    const [, reached] = await this.withClient((client) =>
      Promise.all([client.set(key, value), client.wait(this.replicas, WAIT_TIMEOUT_MS)]),
    );
    checkReached(reached, this.replicas);
  }

  close(): void {
    for (const client of this.clients) client.disconnect();
  }

  private async withClient<T>(request: (client: Redis) => Promise<T>): Promise<T> {
    const client = this.free.pop() ?? (await new Promise<Redis>((resolve) => this.queue.push(resolve)));
    try {
      return await request(client);
    } finally {
      const next = this.queue.shift();
      if (next === undefined) this.free.push(client);
      else next(client);
    }
  }
}

/** @param reached The reply to WAIT. */
function checkReached(reached: unknown, replicas: number): void {
  if (typeof reached === 'number' && reached >= replicas) return;
  throw new DcacheError('OUTCOME_UNKNOWN', `${String(reached)} of ${replicas} replicas of redis have the value`);
}
