/** Tests when a node returns memory to the operating system, using a fake clock. */
import { beforeEach, expect, test } from 'vitest';
import { REGION_BYTES } from '../../../src/base/limits.js';
import { ProcessMemory } from '../../../src/node/memory/process-memory.js';

const MIB = 1024 ** 2;
const [BUSY, IDLE] = [0.5, 0.03];
let state: { nowMs: number; cpuMs: number; reads: number; heapBytes: number; calls: string[] };
let memory: ProcessMemory;

beforeEach(() => {
  state = { nowMs: 0, cpuMs: 0, reads: 0, heapBytes: 60 * MIB, calls: [] };
  const note = (call: string) => () => void state.calls.push(`${call} at ${state.nowMs / 1000}`);
  const collectGarbage = (): void => {
    note('collect')();
    state.heapBytes = 30 * MIB;
  };
  memory = new ProcessMemory(
    { onReserved: () => undefined, release: note('release'), trimHeap: note('trim'), collectGarbage },
    { nowMs: () => state.nowMs, cpuMs: () => state.cpuMs, reads: () => state.reads, heapBytes: () => state.heapBytes },
  );
});

function run(seconds: number, cpuShare: number, readsPerSecond = 40): string[] {
  state.calls = [];
  for (let beat = 0; beat < 5 * seconds; beat++) {
    state.nowMs += 200;
    state.cpuMs += 200 * cpuShare;
    state.reads += readsPerSecond / 5;
    memory.maybeRelease();
  }
  return state.calls;
}

test('a busy node releases idle regions and trims the C heap, but forces no collection', () => {
  memory.pool.free(memory.pool.allocate(REGION_BYTES));
  expect(run(20, BUSY)).toEqual(['release at 2', 'trim at 10', 'trim at 20']);
});

test('a node that serves requests with little CPU time keeps its compiled code', () => {
  expect(run(9, IDLE, 500)).toEqual([]);
  expect(run(4, IDLE)).toContain('collect at 12');
});

test('an idle node collects garbage once, and again only after its heap has grown', () => {
  memory.buffers.release(memory.buffers.take(REGION_BYTES));
  expect(run(6, IDLE)).toEqual(['collect at 3', 'trim at 5']);
  expect(memory.buffers.idleBytes).toBe(0);
  expect(run(60, IDLE).filter((call) => call.startsWith('collect'))).toEqual([]);
  state.heapBytes = 70 * MIB;
  run(1, BUSY);
  expect(run(6, IDLE)).toEqual(['collect at 70', 'trim at 72']);
  state.heapBytes = 70 * MIB;
  expect(run(7, IDLE)).toEqual(['collect at 80']);
});

test('a node that stays idle collects less and less often, until it has been busy', () => {
  const collections = (seconds: number): string[] =>
    Array.from({ length: seconds }, () => {
      state.heapBytes += MIB;
      return run(1, IDLE).filter((call) => call.startsWith('collect'));
    }).flat();
  expect(collections(500)).toEqual([3, 13, 33, 73, 153, 313, 473].map((second) => `collect at ${second}`));
  run(1, BUSY);
  expect(collections(20)).toEqual(['collect at 504', 'collect at 514']);
});

test('a busy node collects garbage when large requests have freed enough memory that others wait for', () => {
  memory.onGarbage(10 * MIB);
  expect(state.calls).toEqual([]);
  memory.onGarbage(10 * MIB);
  memory.onGarbage(10 * MIB);
  expect(state.calls).toEqual(['collect at 0']);
});

test('requests that leave the heap as large as it was cause no further collections', () => {
  for (let i = 0; i < 20; i++) memory.onGarbage(4 * MIB);
  expect(state.calls).toHaveLength(1);
  state.heapBytes += 16 * MIB;
  memory.onGarbage(4 * MIB);
  expect(state.calls).toHaveLength(2);
});
