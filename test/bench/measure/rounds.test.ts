import { setImmediate as nextIteration } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import { figuresOf, measureRounds, sampleClients } from '../../../src/bench/measure/rounds.js';

const PLAN = { rounds: 3, roundMs: 5, warmUpMs: 7 };
const LOAD = { lanes: 2, depth: 3, ms: 5, signal: new AbortController().signal };

describe('rounds', () => {
  it('of several systems alternate, after each has warmed up', async () => {
    const order: string[] = [];
    const results = await measureRounds([{ name: 'a' }, { name: 'b' }], PLAN, LOAD.signal, ({ name }, round, ms) => {
      order.push(`${name}${ms}`);
      return Promise.resolve(`${round}${name}`);
    });
    expect(order).toEqual(['a7', 'b7', 'b5', 'a5', 'a5', 'b5', 'b5', 'a5']);
    expect(results).toEqual([
      { name: 'a', samples: ['1a', '2a', '3a'] },
      { name: 'b', samples: ['1b', '2b', '3b'] },
    ]);
  });

  it('count every request of a pipeline, and report CPU time per request', async () => {
    const send = vi.fn(() => nextIteration());
    const sample = await sampleClients([], LOAD, send);
    expect(sample.answered).toBe(3 * send.mock.calls.length);
    const figures = figuresOf({ ...sample, systemCpuSeconds: 0.002 * sample.answered });
    expect(figures.perSecond).toBeGreaterThan(0);
    expect(figures.cpuMicrosPerOperation).toBeCloseTo(2000);
  });

  it('stop at the first failed request, or on request', async () => {
    const measure = (signal: AbortSignal, send: () => Promise<void>): Promise<unknown> =>
      measureRounds([{}], PLAN, signal, () => sampleClients([], { ...LOAD, signal }, send));
    await expect(measure(LOAD.signal, () => Promise.reject(new Error('gone')))).rejects.toThrow('gone');
    await expect(measure(AbortSignal.abort(new Error('enough')), nextIteration)).rejects.toThrow('enough');
  });
});
