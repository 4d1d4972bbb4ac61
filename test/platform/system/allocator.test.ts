import { describe, expect, test } from 'vitest';
import { SLAB_BYTES } from '../../../src/core/store/segments/slab-pool.js';
import { Allocator, loadAllocator } from '../../../src/platform/system/allocator.js';
import { NEEDS_LINUX } from '../../support/requirements.js';

const PAGE = 16_384;

function recording(platform: NodeJS.Platform): { allocator: Allocator; calls: number[][] } {
  const calls: number[][] = [];
  const madvise = (address: bigint, length: number, advice: number): number => {
    calls.push([Number(address) / PAGE, length / PAGE, advice]);
    return 0;
  };
  // As with malloc, the buffer begins a little after a page boundary.
  const addressOf = (): bigint => BigInt(100 * PAGE + 16);
  return { allocator: new Allocator({ pageBytes: PAGE, addressOf, madvise }, platform), calls };
}

describe('advice to the kernel', () => {
  const slab = new SharedArrayBuffer(8 * PAGE);

  test('covers only pages that lie wholly within the range', () => {
    const { allocator, calls } = recording('darwin');
    allocator.onReserved(slab);
    allocator.release(slab, 2 * PAGE, 6 * PAGE);
    allocator.release(slab, 0, PAGE);
    expect(calls).toEqual([[103, 3, 7]]);
  });

  test.each([
    ['darwin', [[102, 2, 8]]],
    ['linux', []],
  ] as const)('on %s about reused memory is %j', (platform, expected) => {
    const { allocator, calls } = recording(platform);
    allocator.reuse(slab, 2 * PAGE, 3 * PAGE);
    expect(calls).toEqual(expected);
  });

  test('on Linux asks for huge pages until the slab gets its first hole', () => {
    const { allocator, calls } = recording('linux');
    allocator.onReserved(slab);
    allocator.release(slab, 0, 2 * PAGE);
    allocator.release(slab, 4 * PAGE, 6 * PAGE);
    expect(calls).toEqual([
      [101, 7, 14],
      [101, 7, 15],
      [101, 1, 4],
      [105, 1, 4],
    ]);
  });
});

// Only Linux guarantees that released pages read as zeros.
test('the kernel drops the released pages of a slab, and no others', NEEDS_LINUX, () => {
  const { allocator, problem } = loadAllocator();
  expect(problem).toBeUndefined();
  const slab = new SharedArrayBuffer(SLAB_BYTES);
  allocator?.onReserved(slab);
  const bytes = new Uint8Array(slab).fill(1);
  const [start, end, largestPage] = [2 ** 20, 3 * 2 ** 20, 65_536];
  allocator?.release(slab, start, end);
  expect(bytes.indexOf(0)).toBeGreaterThanOrEqual(start);
  expect(bytes.lastIndexOf(0)).toBeLessThan(end);
  expect(bytes.subarray(start + largestPage, end - largestPage).includes(1)).toBe(false);
});

test('requests for a collection do not pile up while the thread pool is stuck', () => {
  const waiting: (() => void)[] = [];
  const notifyMemoryPressure = (onDone: () => void): void => void waiting.push(onDone);
  const library = { pageBytes: PAGE, addressOf: () => 0n, madvise: () => 0, notifyMemoryPressure };
  const allocator = new Allocator(library, 'linux');
  for (let i = 0; i < 1_000; i++) allocator.collectGarbage();
  expect(waiting).toHaveLength(1);
  waiting[0]?.();
  allocator.collectGarbage();
  expect(waiting).toHaveLength(2);
});

test('a missing package or an unknown system is reported, not thrown', () => {
  const missing = (): never => {
    throw new Error("Cannot find module 'koffi'\nRequire stack: ...");
  };
  expect(loadAllocator(missing)).toEqual({ problem: "Cannot find module 'koffi'" });
  expect(() => recording('win32')).toThrow('win32 is not supported');
});
