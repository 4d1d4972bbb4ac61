import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../src/base/ids.js';
import { TransferPace } from '../../../../src/core/replication/resync/transfer-pace.js';

const TO = 'n2' as NodeId;
const SEGMENT_BYTES = 256 * 1024;

describe('transfer pacing', () => {
  it('never exceeds its rate, over any interval, by more than the burst and one segment', () => {
    const sends = fc.array(fc.tuple(fc.nat(300), fc.integer({ min: 1, max: SEGMENT_BYTES })), { minLength: 1 });
    fc.assert(
      fc.property(fc.integer({ min: 1_000, max: 50_000_000 }), sends, (bytesPerSecond, list) => {
        const flow = new TransferPace({ bytesPerSecond, unsentBytes: () => 0 }).flowTo(TO);
        let nowMs = 0;
        const cuts: { readonly atMs: number; readonly bytes: number }[] = [];
        for (const [pauseMs, bytes] of list) {
          nowMs += pauseMs;
          if (!flow.mayCut(nowMs)) continue;
          flow.onCut(bytes);
          flow.onAcknowledged(bytes, nowMs, nowMs);
          cuts.push({ atMs: nowMs, bytes });
        }
        cuts.forEach((first, i) => {
          let sum = 0;
          for (const { atMs, bytes } of cuts.slice(i)) {
            sum += bytes;
            const maximum = (bytesPerSecond * (atMs - first.atMs + 100)) / 1000 + SEGMENT_BYTES;
            expect(sum).toBeLessThanOrEqual(maximum + 1);
          }
        });
      }),
    );
  });

  it('reaches its rate when there is always something to send', () => {
    const flow = new TransferPace({ bytesPerSecond: 10_000_000, unsentBytes: () => 0 }).flowTo(TO);
    let sent = 0;
    for (let nowMs = 0; nowMs < 10_000; nowMs += 10) {
      while (flow.mayCut(nowMs)) {
        flow.onCut(SEGMENT_BYTES);
        flow.onAcknowledged(SEGMENT_BYTES, nowMs, nowMs);
        sent += SEGMENT_BYTES;
      }
    }
    expect(sent / 100_000_000).toBeGreaterThan(0.98);
  });

  it.each([
    ['sent', SEGMENT_BYTES],
    ['kept', 100],
  ])('cuts one %s segment per step for all learners together, and none between steps', (_, linkBytes) => {
    const pace = new TransferPace();
    let [cut, isDue] = [0, false];
    pace.onStepDue = () => (isDue = true);
    const flows = ['n2', 'n3', 'n4'].map((id) => pace.flowTo(id as NodeId));
    const poll = (): void => {
      for (const flow of flows) {
        for (; flow.mayCut(0); cut++) {
          flow.onCut(SEGMENT_BYTES, linkBytes);
          flow.onAcknowledged(SEGMENT_BYTES, 0, 0);
        }
      }
    };
    poll();
    expect([cut, isDue]).toEqual([0, true]);
    expect(pace.step(poll)).toBe(true);
    expect(pace.step(() => undefined)).toBe(false);
    poll();
    expect(cut).toBe(1);
  });

  it('sends nothing on a congested link', () => {
    let backlog = 0;
    const flow = new TransferPace({ bytesPerSecond: Infinity, unsentBytes: () => backlog }).flowTo(TO);
    expect(flow.mayCut(0)).toBe(true);
    backlog = 64 * 1024 * 1024;
    expect(flow.mayCut(1)).toBe(false);
  });

  it('has one window per learner, shared by its streams', () => {
    const pace = new TransferPace();
    const [first, second, other] = [pace.flowTo(TO), pace.flowTo(TO), pace.flowTo('n3' as NodeId)];
    for (const flow of [second, other]) flow.onCut(1);
    while (first.mayCut(0)) first.onCut(SEGMENT_BYTES);
    expect(second.mayCut(0)).toBe(false);
    expect(other.mayCut(0)).toBe(true);
    first.onAcknowledged(SEGMENT_BYTES, 0, 1);
    expect(second.mayCut(1)).toBe(true);
  });

  it('lets every stream have a segment in flight, although others have filled the window', () => {
    const pace = new TransferPace();
    const [first, second] = [pace.flowTo(TO), pace.flowTo(TO)];
    while (first.mayCut(0)) first.onCut(SEGMENT_BYTES);
    expect(second.mayCut(0)).toBe(true);
    second.onCut(SEGMENT_BYTES);
    expect(second.mayCut(0)).toBe(false);
  });

  it('releases the in-flight bytes of a finished stream exactly once', () => {
    const pace = new TransferPace();
    const first = pace.flowTo(TO);
    const second = pace.flowTo(TO);
    let sent = 0;
    for (; first.mayCut(0); sent++) first.onCut(SEGMENT_BYTES);
    first.end();
    first.end();
    let allocator = 0;
    for (; second.mayCut(0); allocator++) second.onCut(SEGMENT_BYTES);
    expect(allocator).toBe(sent);
  });
});

it('counts segments that a learner has kept towards its window, but not towards the rate', () => {
  const flow = new TransferPace({ bytesPerSecond: 100_000, unsentBytes: () => 0 }).flowTo(TO);
  flow.onCut(SEGMENT_BYTES, 2_000);
  expect(flow.mayCut(0)).toBe(true);
  flow.onCut(SEGMENT_BYTES, 2_000);
  expect(flow.mayCut(1)).toBe(false);
});
