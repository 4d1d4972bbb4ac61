/**
 * Drives one connection: it sends a batch of requests, waits for all replies, checks them, and sends the next batch.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Latencies } from '../../../src/bench/measure/latencies.js';
import { BULK, ERROR, INTEGER, NIL, ReplyScanner } from './reply-scanner.js';
import type { Requests } from './request-batch.js';

/** Where a system listens for the Redis protocol. */
export interface Endpoint {
  readonly host: string;
  readonly port: number;
  /** The certificate authority, if the endpoint uses TLS. */
  readonly ca?: string;
  /** The numbers of the keys that are requested here. The default is all keys. */
  readonly keys?: readonly number[];
}

/** Supplies the keys of the requests, and decides when to stop. */
export interface KeySource {
  next(): number;
  isOver(nowMs: number): boolean;
}

/** The counters that all lanes share. */
export interface Tally {
  /** The number of requests with a correct reply. */
  answered: number;
  failed: number;
  /** The error of the last failed request. */
  failure: string;
  /** The latency of batches, from sending until their last reply. */
  readonly latencies: Latencies;
}

export interface LaneOptions {
  readonly endpoint: Endpoint;
  readonly requests: Requests;
  /** Requests in a batch. */
  readonly depth: number;
  /** The read buffer. All lanes may share it, since each scans its data before another one reads. */
  readonly buffer: Buffer;
  readonly keys: KeySource;
  readonly tally: Tally;
  /** Returns when the next batch is due. Without it, a batch follows the last reply at once. */
  readonly nextDueMs: (() => number) | undefined;
}

export class Lane {
  /** Rejects when the connection cannot be opened. */
  readonly connected: Promise<void>;
  private readonly options: LaneOptions;
  private readonly socket: Socket;
  /** Never resolves. It rejects when the connection fails or closes, or on a protocol error. */
  private readonly broken: Promise<never>;
  private readonly nextKey = (): number => this.options.keys.next();
  private readonly scanner = new ReplyScanner((type, value) => this.onReply(type, value));
  private missingReplies = 0;
  /** The start time of the batch in flight. */
  private sentAtMs = 0;
  /** The error of the request whose replies are arriving, or empty if there is none so far. */
  private fault = '';
  private onFinished: () => void = () => undefined;

  constructor(options: LaneOptions) {
    const { endpoint, buffer } = options;
    this.options = options;
    const onread = { buffer, callback: (length: number): boolean => this.onBytes(length) };
    const place = { ...endpoint, noDelay: true, onread };
    const socket = endpoint.ca === undefined ? connect(place) : connectTls(place);
    this.socket = socket;
    this.broken = new Promise((_, reject) => {
      socket.once('error', reject);
      socket.once('close', () => reject(new Error(`${endpoint.host}:${endpoint.port} has closed the connection`)));
    });
    this.broken.catch(() => undefined); // the lane's promise reports the error
    this.connected = Promise.race([this.broken, new Promise<void>((resolve) => socket.once('connect', resolve))]);
  }

  /** Resolves when the supply of keys ends and all requests are answered. Rejects when the connection breaks. */
  run(): Promise<void> {
    const finished = new Promise<void>((resolve) => (this.onFinished = resolve));
    this.schedule(performance.now());
    return Promise.race([this.broken, finished]);
  }

  close(): void {
    this.socket.destroy();
  }

  /** The latency of an overdue batch counts from when it was due, which avoids coordinated omission. */
  private schedule(nowMs: number): void {
    const dueMs = this.options.nextDueMs?.() ?? nowMs;
    if (dueMs <= nowMs) this.send(dueMs);
    else setTimeout(() => this.send(performance.now()), dueMs - nowMs);
  }

  private send(startMs: number): void {
    const { depth, requests } = this.options;
    this.missingReplies = depth * requests.repliesPerRequest;
    this.sentAtMs = startMs;
    // The buffer changes only after all replies have arrived, so the server has read it.
    this.socket.write(requests.encode(this.nextKey));
  }

  /** @returns True, to continue reading. */
  private onBytes(length: number): boolean {
    try {
      this.scanner.scan(this.options.buffer, length);
    } catch (error) {
      this.socket.destroy(error instanceof Error ? error : new Error(String(error)));
      return false;
    }
    if (this.missingReplies > 0) return true;
    const nowMs = performance.now();
    this.options.tally.latencies.record(nowMs - this.sentAtMs);
    if (this.options.keys.isOver(nowMs)) this.onFinished();
    else this.schedule(nowMs);
    return true;
  }

  private onReply(type: number, value: number): void {
    if (this.missingReplies === 0) throw new Error('an unsolicited reply');
    const { requests, depth, tally } = this.options;
    const { repliesPerRequest } = requests;
    const index = depth * repliesPerRequest - this.missingReplies--;
    if (!requests.isRight(index, type, value)) this.fault = this.describe(type, value, index % repliesPerRequest === 1);
    if (this.missingReplies % repliesPerRequest !== 0) return;
    if (this.fault === '') tally.answered++;
    else {
      tally.failed++;
      tally.failure = this.fault;
      this.fault = '';
    }
  }

  private describe(type: number, value: number, isWaitReply: boolean): string {
    if (type === ERROR) return this.scanner.errorText;
    if (isWaitReply && type === INTEGER) return `${value} replicas have the value`;
    if (type === BULK) return value === NIL ? 'the key is not there' : `a value of ${value} bytes`;
    return `a reply that begins with "${String.fromCharCode(type)}"`;
  }
}
