import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { THRESHOLDS } from '../../src/base/thresholds.js';
import { STANDARD_LAYOUT } from '../../src/core/store/segments/layout.js';
import { drawParameters } from './scenario/parameters.js';
import { useThresholds } from './thresholds.js';

const present = (): object => ({ ...THRESHOLDS, ...LIMITS, fragmentAboveBytes: STANDARD_LAYOUT.fragmentAboveBytes });
const RUNS = Array.from({ length: 40 }, (_, seed) => drawParameters(seed, 'raft'));

describe('the thresholds of a run', () => {
  it('hold until they are restored', () => {
    const production = present();
    for (const parameters of RUNS) {
      const restore = useThresholds(parameters);
      const lowered = present();
      restore();
      expect(lowered).toEqual({ ...production, ...parameters.thresholds });
      expect(present()).toEqual(production);
    }
  });

  it('are those of production in some runs', () => {
    expect(RUNS.map(({ thresholds }) => thresholds)).toContainEqual({});
  });

  it('are not copied into a constant of a module, which would keep the value of production', () => {
    const root = new URL('../../src/', import.meta.url);
    const copies = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter(
      (file) =>
        file.endsWith('.ts') && /^(export )?const .*\bTHRESHOLDS\./m.test(readFileSync(new URL(file, root), 'utf8')),
    );
    expect(copies).toEqual([]);
  });
});
