import { beforeEach, describe, expect, test } from 'vitest';
import { LoadMeter } from '../../../src/actors/ecc/load-meter.js';

const SECOND = 1_000;
const MINUTE = 60 * SECOND;

describe('the load of shard positions', () => {
  let nowMs = 0;
  let cpuTimeMs = 0;
  let meter = new LoadMeter(() => 0);
  /** The number of answered requests by group. */
  const requests = new Map<number, number>();

  beforeEach(() => {
    nowMs = cpuTimeMs = 0;
    requests.clear();
    meter = new LoadMeter(() => cpuTimeMs);
  });

  /**
   * @param rates Requests per second by group.
   * @param busy The share of one core that the node uses.
   */
  function advance(ms: number, busy: number, rates: Readonly<Record<number, number>>): void {
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += SECOND) {
      meter.check(nowMs, () => [...requests].map(([group, count]) => ({ group, bytes: group * 100, requests: count })));
      for (const [group, rate] of Object.entries(rates)) {
        requests.set(Number(group), (requests.get(Number(group)) ?? 0) + rate);
      }
      cpuTimeMs += busy * SECOND;
    }
  }

  const cpuOf = (group: number): number => meter.loads.find((load) => load.group === group)?.processor ?? -1;

  test('has the part on disk in whole bytes', () => {
    meter.check(0, () => [{ group: 1, bytes: 100, diskBytes: 66.6, requests: 0 }]);
    expect(meter.loads).toEqual([{ group: 1, bytes: 100, diskBytes: 66, processor: 0 }]);
  });

  test("is their memory, and the node's CPU time divided by their requests", () => {
    advance(20 * SECOND, 0.5, { 1: 300, 2: 100, 3: 0 });
    expect(meter.loads).toEqual([
      { group: 1, bytes: 100, processor: 375_000 },
      { group: 2, bytes: 200, processor: 125_000 },
      { group: 3, bytes: 300, processor: 0 },
    ]);
  });

  test('is averaged over minutes, so that a burst hardly counts', () => {
    advance(20 * MINUTE, 0.5, { 1: 100, 2: 100 });
    advance(30 * SECOND, 1, { 1: 1_000, 2: 0 });
    expect(cpuOf(1)).toBeLessThan(300_000);
    advance(30 * MINUTE, 1, { 1: 1_000, 2: 0 });
    expect(cpuOf(1)).toBeGreaterThan(900_000);
  });

  test('survives a reset of the request count, as after a failover', () => {
    advance(20 * SECOND, 0.5, { 1: 300, 2: 300 });
    requests.set(1, 0);
    advance(20 * SECOND, 0.5, { 1: 300, 2: 300 });
    expect(cpuOf(1)).toBeGreaterThan(240_000);
    expect(cpuOf(1) + cpuOf(2)).toBeCloseTo(500_000, -1);
  });
});
