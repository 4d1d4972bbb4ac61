/** Captures a single store, with the real steps of a node and the real collector, but without a network. */
import { Captures } from '../../src/actors/snapshots/capture.js';
import { fromLatin1 } from '../../src/base/bytes.js';
import { eventLoopScheduler } from '../../src/base/scheduling/scheduler.js';
import { seedOfCluster, SipKeyHash } from '../../src/core/store/index/key-hash.js';
import { SegmentStore } from '../../src/core/store/segments/segment-store.js';
import { SpooledCapture } from '../../src/redis/backup/spooled-capture.js';
import type { CaptureStep } from '../../src/service/capture-messages.js';
import { collectCapture, type Spool } from '../../src/service/collect-capture.js';
import { newCompressor, ZSTANDARD } from './compression.js';
import { memorySpool } from './memory-spool.js';
import { withNewestFormats } from './newest-formats.js';
import { seededRandom } from './seeds.js';

export const NOW_MS = 5_000;

type BeforeStep = (step: CaptureStep) => unknown;

export class OneNode {
  /** Concurrent collectors must draw different numbers. */
  private readonly random = seededRandom();
  readonly compressor = newCompressor();
  readonly store = withNewestFormats(
    new SegmentStore({ hash: new SipKeyHash(seedOfCluster('c')), compressor: this.compressor }),
  );
  readonly captures = new Captures({
    scheduler: eventLoopScheduler,
    compressor: this.compressor,
    registry: () => undefined,
    partitions: () => Promise.resolve([{ number: 0, settled: () => ({ store: this.store, timeMs: NOW_MS }) }]),
  });
  version = 1;

  set(key: string, value: string | Uint8Array, expiresAtMs = 0): void {
    this.store.set(fromLatin1(key), Buffer.from(value), this.version++, 0, expiresAtMs);
  }

  /** Compresses the value with the open dictionary. */
  setCompressed(key: string, value: string, expiresAtMs = 0): void {
    const stored = this.compressor.compress(Buffer.from(value), 16_000);
    if (stored === undefined) throw new Error(`the value of ${key} is not compressible`);
    this.store.set(fromLatin1(key), stored, this.version++, 0, expiresAtMs, undefined, true);
  }

  capture(before?: BeforeStep): Promise<SpooledCapture> {
    return this.captureTo(memorySpool(), before);
  }

  async captureTo<Storage extends Spool>(spool: Storage, before?: BeforeStep): Promise<SpooledCapture<Storage>> {
    const collected = await collectCapture({
      spool,
      plan: () => Promise.resolve({ clusterId: 'c', partitionCount: 1, addresses: ['n1'], groupsWithLoss: [] }),
      connect: () => ({
        send: (request) => {
          before?.(request.step);
          return this.captures.step(request);
        },
        close: () => undefined,
      }),
      sleep: () => new Promise((resolve) => setImmediate(resolve)),
      random: this.random,
      onProgress: () => undefined,
    });
    return new SpooledCapture(collected, spool, ZSTANDARD);
  }
}
