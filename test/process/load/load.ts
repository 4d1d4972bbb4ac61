/** Runs writers and readers that continue through any cluster failure, and records their replies in a ledger. */
import assert from 'node:assert/strict';
import { asDcacheError } from '../../../src/base/errors.js';
import { until } from '../../support/until.js';
import { Ledger, valueOf } from './ledger.js';
import { rest } from './pace.js';

const WRITERS = 8;
const READERS = 4;
const KEYS_PER_WRITER = 40;
/** A reader pauses for this long after an immediate refusal. */
const PAUSE_MS = 5;

/** The client of the writers and readers: the library's, or another one that throws DcacheErrors too. */
export interface LoadClient {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | undefined>;
}

export class Load {
  readonly ledger = new Ledger();
  /** Requests that failed, as code and outcome, in the order in which they did. */
  readonly failures: string[] = [];
  /**
   * The minimum pause between two requests of a lane, in ms. An unthrottled load would starve the nodes on a small
   * machine.
   */
  pauseMs = 12;
  /** The current key of each slot that a writer cycles through. After an unknown outcome, the slot gets a new key. */
  private readonly keys: string[];
  private stopped = false;
  private readonly lanes: Promise<void>[];

  /** Starts at once, and uses the clients round-robin. */
  constructor(first: LoadClient, ...others: readonly LoadClient[]) {
    this.keys = Array.from({ length: WRITERS * KEYS_PER_WRITER }, (_, index) => `key ${index}`);
    const clientOf = (i: number): LoadClient => others[i % (others.length + 1)] ?? first;
    const writers = Array.from({ length: WRITERS }, (_, i) => this.write(i * KEYS_PER_WRITER, clientOf(i)));
    const readers = Array.from({ length: READERS }, (_, i) => this.read(i, clientOf(i)));
    this.lanes = [...writers, ...readers];
  }

  get acknowledged(): number {
    return this.ledger.acknowledged;
  }

  /** Waits until so many more writes are acknowledged than there are now. */
  async untilWritten(count: number): Promise<void> {
    const goal = this.acknowledged + count;
    const onFailure = (): string => this.failures.slice(-5).join('\n');
    await until(`${count} more writes are acknowledged`, () => this.acknowledged >= goal, { onFailure });
  }

  /** Resolves when no request is in flight. */
  async stop(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.lanes);
  }

  /**
   * Stops, reads every key through `client`, and fails if an acknowledged write is missing or any other violation
   * occurred.
   */
  async settle(client: LoadClient): Promise<void> {
    await this.stop();
    const { ledger } = this;
    await Promise.all(
      ledger.keys.map(async (key) => {
        const onValue = ledger.read(key);
        onValue(await client.get(key));
      }),
    );
    assert.deepEqual(ledger.violations, []);
  }

  private async write(firstIndex: number, client: LoadClient): Promise<void> {
    for (let i = 0; !this.stopped; i++) {
      const index = firstIndex + (i % KEYS_PER_WRITER);
      const key = this.keyAt(index);
      const number = this.ledger.send(key);
      if (number === undefined) {
        this.keys[index] = `key ${index}, after write ${i}`;
        continue;
      }
      const askedAtMs = performance.now();
      try {
        await client.set(key, valueOf(key, number));
        this.ledger.onAcknowledged(key, number);
      } catch (error) {
        if (this.fail(error) === 'unknown') this.ledger.onUnknown(key);
        else this.ledger.onRefused(key, number);
        await pause(PAUSE_MS);
      }
      if (this.pauseMs > 0) await rest(this.pauseMs, askedAtMs);
    }
  }

  private async read(lane: number, client: LoadClient): Promise<void> {
    for (let i = lane; !this.stopped; i++) {
      const key = this.keyAt((i * 7) % this.keys.length);
      const onValue = this.ledger.read(key);
      const askedAtMs = performance.now();
      try {
        onValue(await client.get(key));
      } catch (error) {
        this.fail(error);
        await pause(PAUSE_MS);
      }
      if (this.pauseMs > 0) await rest(this.pauseMs, askedAtMs);
    }
  }

  private keyAt(index: number): string {
    return this.keys[index] ?? assert.fail(`there is no slot ${index}`);
  }

  private fail(error: unknown): 'not-done' | 'unknown' {
    const { code, outcome, message } = asDcacheError(error);
    this.failures.push(`${code} (${outcome}): ${message}`);
    return outcome;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
