import { describe, expect, test } from 'vitest';
import { finishedSeeds, newRound, Round, type RoundState, sampleOf } from './round.js';
import type { Trial } from './trial.js';

const SEEDS = 12;

/** Plays a round in which the odd sites are reached. It restarts from its saved state after every run. */
function play(fails: (trial: Trial) => boolean): RoundState {
  let state = newRound(
    20,
    6,
    Array.from({ length: SEEDS }, (_, i) => i + 1),
  );
  for (;;) {
    const [trial, onResult] = new Round(state).next() ?? [];
    if (trial === undefined) return state;
    const reached = [...state.sites.keys()].filter((site) => site % 2 === 1);
    const acted = trial.sites.filter((site) => reached.includes(site));
    onResult?.({ failure: fails(trial) ? 'wrong' : undefined, reached, acted });
    state = JSON.parse(JSON.stringify(state)) as RoundState;
  }
}

function catchingSeeds({ sites }: RoundState): Record<number, number> {
  return Object.fromEntries(sites.flatMap(({ caught }, site) => (caught ? [[site, caught.seed] as const] : [])));
}

describe('a round', () => {
  test('takes the first reached candidates as its sample, and gives the survivors every seed', () => {
    const state = play(() => false);
    expect(sampleOf(state)).toEqual([1, 3, 5, 7, 9, 11]);
    expect(sampleOf(state).map((site) => state.sites[site]?.survivedRuns)).toEqual(Array(6).fill(SEEDS));
    expect(finishedSeeds(state)).toBe(SEEDS);
  });

  test('attributes each failure to its cause, also if a seed has several', () => {
    const fatalFrom: Record<number, number> = { 3: 1, 5: 10, 9: 10, 11: SEEDS + 1 };
    const state = play(({ seed, sites }) => sites.some((site) => seed >= (fatalFrom[site] ?? Infinity)));
    expect(catchingSeeds(state)).toEqual({ 3: 1, 5: 10, 9: 10 });
  });

  test('counts no failure that needs two mutations', () => {
    expect(catchingSeeds(play(({ sites }) => sites.includes(3) && sites.includes(7)))).toEqual({});
  });

  test('counts no failure of a seed that also fails without mutations', () => {
    const state = play(({ seed }) => seed === 11);
    expect(catchingSeeds(state)).toEqual({});
    expect(state.controls[11]).toBe('wrong');
  });
});
