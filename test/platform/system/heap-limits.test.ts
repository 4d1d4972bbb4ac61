import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { HeapLimits } from '../../../src/platform/system/heap-limits.js';

const MIB = 2 ** 20;

/** Each method returns the flags that it has caused to be set. */
class FakeV8 {
  private flags: string[] = [];
  private youngMib = 0;
  private nowMs = 0;
  private listener = (_: number): void => undefined;
  private readonly limits = new HeapLimits({
    setFlag: (flag) => this.flags.push(flag),
    youngGenerationBytes: () => this.youngMib * MIB,
    onFullCollection: (listener) => (this.listener = listener),
    nowMs: () => this.nowMs,
  });
  readonly initialFlags = this.flags.splice(0);

  check({ afterMs = 0, youngMib = 0, dataMib = 0 }): string {
    this.nowMs += afterMs;
    this.youngMib = youngMib;
    this.limits.check(dataMib * MIB);
    return this.flags.splice(0).join();
  }

  collect(afterMs: number, pauseMs = 5): string {
    this.nowMs += afterMs;
    this.listener(pauseMs);
    return this.flags.splice(0).join();
  }
}

const [STOP, GROW] = [1, 2].map((factor) => `--semi-space-growth-factor=${factor}`);
const growth = (percent: number): string => `--heap-growing-percent=${percent}`;

test('the young generation is held at its limit although new threads reset the flag, and may grow after it has shrunk', () => {
  const v8 = new FakeV8();
  expect([4, 7.8, 7.8, 1, 2].map((youngMib) => v8.check({ youngMib }))).toEqual(['', STOP, STOP, GROW, '']);
});

test('the limit of the young generation follows the data, up to a maximum', () => {
  const v8 = new FakeV8();
  expect(v8.check({ youngMib: 8, dataMib: 500 })).toBe(STOP);
  expect(v8.check({ youngMib: 8, dataMib: 1_000 })).toBe(GROW);
  expect(v8.check({ youngMib: 16, dataMib: 100_000 })).toBe(STOP);
});

test('the old generation may grow further only while full collections are frequent', () => {
  const v8 = new FakeV8();
  expect(v8.initialFlags).toEqual([growth(20)]);
  expect([0, 600, 600].map((ms) => v8.collect(ms))).toEqual(['', '', '']);
  expect([100, 100, 100, 100, 100].map((ms) => v8.collect(ms))).toEqual([...[40, 80, 160, 200].map(growth), '']);
  expect(v8.check({ afterMs: 1_999 })).toBe('');
  const relaxed = [1, 2_000, 2_000, 2_000, 2_000].map((afterMs) => v8.check({ afterMs }));
  expect(relaxed).toEqual([...[100, 50, 25, 20].map(growth), '']);
});

test('long collections count by their share of the time, although they are rare', () => {
  const v8 = new FakeV8();
  expect([0, 2_000, 4_000].map((ms) => v8.collect(ms, 30))).toEqual(['', growth(40), '']);
  expect([11_999, 1].map((afterMs) => v8.check({ afterMs }))).toEqual(['', growth(20)]);
});

test('the real V8 reports one full collection after another, and no scavenge', () => {
  const module = new URL('../../../dist/platform/system/heap-limits.js', import.meta.url).href;
  const program = `
    const { THIS_THREAD } = await import(${JSON.stringify(module)});
    let count = 0;
    THIS_THREAD.onFullCollection(() => count++);
    for (let i = 0; i < 10; i++) { gc({ type: 'minor' }); await new Promise(setImmediate); }
    console.log(count);
    for (let i = 0; i < 1000 && count < 3; i++) { gc(); await new Promise(setImmediate); }
    console.log(count >= 3);`;
  const output = execFileSync(process.execPath, ['--expose-gc', '--input-type=module', '-e', program]);
  expect(output.toString()).toBe('0\ntrue\n');
});
