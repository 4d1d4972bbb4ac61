import { describe, expect, it } from 'vitest';
import { ForegroundRate } from '../../../../src/core/replication/resync/transfer-pace.js';

const MINIMUM = 5 * 1024 * 1024;
const TICK_MS = 10;

class Node {
  readonly rate = new ForegroundRate();
  private nowMs = 0;

  spend(ms: number, lateMs: number, isServing: boolean): number {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += TICK_MS + lateMs;
      this.rate.onTick({ lateMs, isServing }, this.nowMs);
    }
    return this.rate.bytesPerSecond;
  }
}

describe('the share of a serving node for transfers', () => {
  it('is unlimited without clients, whatever the event-loop delay', () => {
    const node = new Node();
    expect(node.spend(1_000, 0, false)).toBe(Infinity);
    expect(node.spend(1_000, 50, false)).toBe(Infinity);
  });

  it('is about the minimum from the first request on', () => {
    const node = new Node();
    node.spend(500, 0, false);
    expect(node.spend(TICK_MS, 0, true)).toBeLessThan(1.5 * MINIMUM);
  });

  it('stays at the minimum while the event loop is delayed, and is larger otherwise', () => {
    expect(new Node().spend(10_000, 8, true)).toBe(MINIMUM);
    expect(new Node().spend(1_000, 0.5, true)).toBeGreaterThan(4 * MINIMUM);
  });

  it('falls within a second when the event loop is delayed, and recovers afterwards', () => {
    const node = new Node();
    const before = node.spend(2_000, 0, true);
    expect(node.spend(1_000, 20, true)).toBeLessThan(before / 10);
    expect(node.spend(3_000, 0, true)).toBeGreaterThan(before / 10);
  });

  it('is unlimited again shortly after the last request', () => {
    const node = new Node();
    node.spend(1_000, 10, true);
    expect(node.spend(250, 0, false)).toBe(Infinity);
  });
});
