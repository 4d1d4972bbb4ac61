/**
 * Receives the snapshot and the stream of one primary. It resumes at the next byte after a broken connection or a
 * failover, so its readers see one gapless stream.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Backoff } from '../../base/backoff.js';
import { RETRY_PAUSES } from '../retries.js';
import type { RedisAddress } from '../redis-source/address.js';
import { DiskQueue } from './disk-queue.js';
import { ReplicaSocket, type ReplicationPoint } from './replica-socket.js';
import { NO_PROGRESS, ShutdownWatch } from './source-watch.js';
import { isTransient } from './target.js';

const ACKNOWLEDGE_MS = 500;

/** The copy cannot be continued, and must begin again with a snapshot. */
export class ResyncNeeded extends Error {}

export interface LinkDeps {
  readonly timeoutMs: number;
  readonly tempDir: string;
  readonly signal: AbortSignal;
  /** Returns the address of the current primary. */
  readonly locate: () => Promise<RedisAddress>;
  readonly onNote: (note: string) => void;
}

export class ReplicaLink {
  readonly snapshot: DiskQueue;
  readonly stream: DiskQueue;
  address: RedisAddress;
  /** The source's offset at the start of `stream`. */
  startOffset = 0;
  /** The bytes of `stream` that dcache has acknowledged. The reader sets it. */
  appliedBytes = 0;
  /** It is incremented when the connection breaks and when it is resumed. */
  epoch = 0;
  private readonly deps: LinkDeps;
  private socket: ReplicaSocket | undefined;
  private id = '';

  constructor(address: RedisAddress, deps: LinkDeps) {
    this.address = address;
    this.deps = deps;
    this.snapshot = new DiskQueue(deps.tempDir);
    this.stream = new DiskQueue(deps.tempDir);
    deps.signal.addEventListener('abort', () => {
      this.disconnect();
      for (const queue of [this.snapshot, this.stream]) queue.destroy(new Error('the link is closed'));
    });
  }

  get isConnected(): boolean {
    return this.epoch % 2 === 0;
  }

  get appliedOffset(): number {
    return this.startOffset + this.appliedBytes;
  }

  private get receivedOffset(): number {
    return this.startOffset + this.stream.pushedBytes;
  }

  /** Attaches as a replica, and returns the function that receives. Rejects with PsyncDenied. */
  async attach(): Promise<(follows: boolean) => Promise<void>> {
    const socket = this.dial();
    ({ id: this.id, offset: this.startOffset } = await socket.sync());
    return async (follows) => {
      try {
        for await (const chunk of socket.snapshot()) this.snapshot.push(chunk);
      } catch (error) {
        throw isTransient(error)
          ? new ResyncNeeded('the connection broke during the snapshot', { cause: error })
          : error;
      }
      this.snapshot.end();
      if (!follows) return socket.close();
      for (let current = socket; ; current = await this.resume()) await this.receive(current);
    };
  }

  /** Closes the connection, after which the link looks for the primary again. */
  disconnect(): void {
    this.socket?.close();
  }

  private dial(): ReplicaSocket {
    this.deps.signal.throwIfAborted();
    this.disconnect();
    return (this.socket = new ReplicaSocket(this.address, this.deps.timeoutMs));
  }

  /** Returns when the connection has broken. */
  private async receive(socket: ReplicaSocket): Promise<void> {
    const watch = new ShutdownWatch(this.address, this.deps.timeoutMs);
    const acknowledge = async (): Promise<void> => {
      socket.acknowledge(NO_PROGRESS);
      if (await watch.isShuttingDown()) socket.acknowledge(this.receivedOffset);
    };
    const timer = setInterval(() => void acknowledge(), ACKNOWLEDGE_MS);
    try {
      socket.acknowledge(NO_PROGRESS);
      for (;;) this.stream.push(await socket.read());
    } catch (error) {
      if (!isTransient(error)) throw error;
    } finally {
      clearInterval(timer);
      watch.close();
    }
  }

  private async resume(): Promise<ReplicaSocket> {
    const { signal, locate, onNote } = this.deps;
    signal.throwIfAborted();
    this.epoch++;
    onNote('the connection to the source broke; reconnecting');
    const known: ReplicationPoint = { id: this.id, offset: this.receivedOffset };
    for (const backoff = new Backoff(RETRY_PAUSES); ; await sleep(backoff.next(), undefined, { signal })) {
      try {
        this.address = await locate();
        const socket = this.dial();
        const { id, isFull } = await socket.sync(known);
        if (isFull) throw new ResyncNeeded('the source no longer has the missed writes (see its repl-backlog-size)');
        this.id = id;
        this.epoch++;
        onNote('resumed without a new snapshot');
        return socket;
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
    }
  }
}
