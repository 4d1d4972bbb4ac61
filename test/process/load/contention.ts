/**
 * Runs clients that contend for a few keys with every kind of request, and checks that their history is linearizable.
 */
import assert from 'node:assert/strict';
import { Prng } from '../../../src/base/prng.js';
import type { DcacheClient } from '../../../src/client/client.js';
import { checkLinearizability } from '../../checker/check.js';
import { kvModel, type KvInput, type KvResult } from '../../checker/kv-model.js';
import { HistoryRecorder } from '../../checker/recorder.js';
import { LibraryAdapter, request, versionIn } from '../../support/recorded-requests.js';
import { until } from '../../support/until.js';
import { rest } from './pace.js';

const LANES = 6;
const KEYS = 12;
/** Keeps the history short enough to be checked in a moment. */
const MAX_PAUSE_MS = 12;

export class Contention {
  private readonly recorder = new HistoryRecorder<KvInput, KvResult>();
  private readonly versions = new Map<string, number>();
  private readonly lanes: Promise<void>[];
  private stopped = false;
  private readonly seed: number;
  private nextValue = 1;
  private done = 0;

  /**
   * Starts at once, and uses the clients round-robin. Each seed has its own keys, because a history begins with all
   * keys missing.
   */
  constructor(seed: number, first: DcacheClient, ...others: readonly DcacheClient[]) {
    this.seed = seed;
    this.lanes = Array.from({ length: LANES }, (_, i) =>
      this.work(`c${i}`, new LibraryAdapter(others[i % (others.length + 1)] ?? first), new Prng(seed + i)),
    );
  }

  /**
   * Stops after that many successful operations, and fails unless the history is linearizable.
   * @returns The number of successful operations.
   */
  async settle(minimum = 0): Promise<number> {
    await until(`${minimum} operations have completed`, () => this.done >= minimum);
    this.stopped = true;
    await Promise.all(this.lanes);
    const operations = this.recorder.operations();
    const report = checkLinearizability(kvModel, operations);
    const failures = [...report.violations, ...report.undecided].map(({ key, search }) => ({
      key,
      stuck: search.stuck,
    }));
    assert.deepEqual(failures, []);
    return this.done;
  }

  private async work(name: string, client: LibraryAdapter, prng: Prng): Promise<void> {
    const { recorder } = this;
    while (!this.stopped) {
      const key = `contended ${this.seed} ${prng.below(KEYS)}`;
      const askedAtMs = performance.now();
      const outcome = await request({ name, client, recorder }, key, this.draw(prng, key));
      if (outcome.type === 'done') this.done++;
      const version = outcome.type === 'done' ? versionIn(outcome.result) : undefined;
      if (version !== undefined) this.versions.set(key, version);
      await rest(prng.below(MAX_PAUSE_MS), askedAtMs);
    }
  }

  private draw(prng: Prng, key: string): KvInput {
    const version = this.versions.get(key) ?? 1;
    const value = String(this.nextValue++);
    switch (prng.below(8)) {
      case 0:
      case 1:
        return { type: 'set', value };
      case 2:
        return { type: 'set', value, condition: { type: 'version', version } };
      case 3:
        return { type: 'set', value, condition: { type: 'absent' } };
      case 4:
        return { type: 'incr', delta: '1' };
      case 5:
        return { type: 'delete' };
      default:
        return { type: 'get' };
    }
  }
}
