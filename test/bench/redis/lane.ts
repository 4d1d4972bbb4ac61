/**
 * Drives one connection: it sends a batch of requests, waits for all replies, checks them, and sends the next batch.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Latencies } from '../../../src/bench/measure/latencies.js';
import { BULK, ERROR, INTEGER, NIL, ReplyScanner, SIMPLE } from './reply-scanner.js';
import { RequestBatch, type RequestShape } from './request-batch.js';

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
  readonly shape: RequestShape;
  /** Requests in a batch. */
  readonly depth: number;
  /** The read buffer. All lanes may share it, since each scans its data before another one reads. */
  readonly buffer: Buffer;
  readonly keys: KeySource;
  readonly tally: Tally;
}

export class Lane {
  /** Rejects when the connection cannot be opened. */
  readonly connected: Promise<void>;
  private readonly options: LaneOptions;
  private readonly socket: Socket;
  /** Never resolves. It rejects when the connection fails or closes, or on a protocol error. */
  private readonly broken: Promise<never>;
  private readonly batch: RequestBatch;
  private readonly scanner = new ReplyScanner((type, value) => this.onReply(type, value));
  /** One for the request, and one for its WAIT if it has one. */
  private readonly repliesPerRequest: number;
  /** The start time of the batch in flight. */
  private missingReplies = 0;
  private sentAtMs = 0;
  /** The error of the request whose replies are arriving, or empty if there is none so far. */
  private fault = '';
  private onFinished: () => void = () => undefined;

  constructor(options: LaneOptions) {
    const { endpoint, shape, depth, buffer } = options;
    this.options = options;
    this.batch = new RequestBatch(shape, depth);
    this.repliesPerRequest = shape.operation === 'set' && shape.replicas > 0 ? 2 : 1;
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
    this.send();
    return Promise.race([this.broken, finished]);
  }

  close(): void {
    this.socket.destroy();
  }

  private send(): void {
    const { depth, keys } = this.options;
    for (let i = 0; i < depth; i++) this.batch.setKey(i, keys.next());
    this.missingReplies = depth * this.repliesPerRequest;
    this.sentAtMs = performance.now();
    // The buffer changes only after all replies have arrived, so the server has read it.
    this.socket.write(this.batch.bytes);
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
    else this.send();
    return true;
  }

  private onReply(type: number, value: number): void {
    if (this.missingReplies === 0) throw new Error('an unsolicited reply');
    const isWaitReply = this.repliesPerRequest === 2 && this.missingReplies % 2 === 1;
    if (!this.isRight(type, value, isWaitReply)) this.fault = this.describe(type, value, isWaitReply);
    this.missingReplies--;
    if (this.missingReplies % this.repliesPerRequest !== 0) return;
    const { tally } = this.options;
    if (this.fault === '') tally.answered++;
    else {
      tally.failed++;
      tally.failure = this.fault;
      this.fault = '';
    }
  }

  private isRight(type: number, value: number, isWaitReply: boolean): boolean {
    const { operation, valueBytes, replicas } = this.options.shape;
    if (isWaitReply) return type === INTEGER && value >= replicas;
    return operation === 'set' ? type === SIMPLE : type === BULK && value === valueBytes;
  }

  private describe(type: number, value: number, isWaitReply: boolean): string {
    if (type === ERROR) return this.scanner.errorText;
    if (isWaitReply && type === INTEGER) return `${value} replicas have the value`;
    if (type === BULK) return value === NIL ? 'the key is not there' : `a value of ${value} bytes`;
    return `a reply that begins with "${String.fromCharCode(type)}"`;
  }
}
