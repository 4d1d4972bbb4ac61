/**
 * Decides which mutations each run of a round has, and attributes its failures. Each seed runs with all mutations that
 * are still uncaught. A failure is narrowed down until one mutation has acted alone, and counts only if the seed passes
 * without it. The others then get that seed again.
 *
 * The *sample* is the first `size` candidates whose sites any run has reached. It is thus a random draw from the covered
 * code, without separate runs for coverage.
 */
import type { Trial, TrialResult } from './trial.js';

/** This many average seeds first run without mutations, which rules out most of the surplus candidates. */
const SURVEYED_SEEDS = 6;
/** Many mutations fall to the first seeds, so each has two searches, which do not chase the same ones. */
const DIVIDED_SEEDS = 2;

export interface SiteRecord {
  isReached: boolean;
  /** The runs that have passed although the mutation has acted. */
  survivedRuns: number;
  caught?: { readonly seed: number; readonly how: string };
}

/** The work that remains for one seed. */
export interface Search {
  readonly seed: number;
  /** The sites whose mutations have yet to pass it. */
  pending: readonly number[];
  /** The sites that have acted in its last failure, the likeliest cause first, and how many of them to try next. */
  suspects: readonly number[];
  tries: number;
  /** A failure that awaits the run without mutations. */
  charge?: { readonly site: number; readonly how: string } | undefined;
}

/** It is plain data, from which a round continues after any run. */
export interface RoundState {
  readonly size: number;
  /** In the order in which they start. */
  readonly seeds: readonly number[];
  readonly sites: readonly SiteRecord[];
  searches: readonly Search[];
  startedSeeds: number;
  /** The outcome of each seed that has run without mutations: its failure, or null. */
  readonly controls: Record<number, string | null>;
  runs: number;
}

export function newRound(candidates: number, size: number, seeds: readonly number[]): RoundState {
  const sites = Array.from({ length: candidates }, () => ({ isReached: false, survivedRuns: 0 }));
  return { size, seeds, sites, searches: [], startedSeeds: 0, controls: {}, runs: 0 };
}

export function sampleOf({ sites, size }: RoundState): readonly number[] {
  return [...sites.keys()].filter((site) => sites[site]?.isReached).slice(0, size);
}

/** Returns the number of seeds that every uncaught mutation has passed. */
export function finishedSeeds({ searches, startedSeeds }: RoundState): number {
  return startedSeeds - new Set(searches.filter(({ pending }) => pending.length > 0).map(({ seed }) => seed)).size;
}

/** A trial, and the function that takes its result. */
export type Step = readonly [Trial, (result: TrialResult) => void];

export class Round {
  private readonly state: RoundState;
  private readonly busy = new Set<Search>();
  private readonly unsurveyed: number[];

  constructor(state: RoundState) {
    const { sites, size, seeds, controls } = state;
    this.state = state;
    const surveyed = sites.length > size ? seeds.slice(seeds.length / 2).slice(0, SURVEYED_SEEDS) : [];
    this.unsurveyed = surveyed.filter((seed) => !(seed in controls));
  }

  /** Returns undefined if no work remains but that which follows from the steps in progress. */
  next(): Step | undefined {
    const { state, busy } = this;
    const seed = this.unsurveyed.shift();
    if (seed !== undefined) return [{ seed, sites: [] }, (result) => this.onControl(seed, result)];
    const open = this.openSites();
    for (const search of state.searches) {
      search.pending = search.pending.filter((site) => open.includes(site));
      // Another search may have caught the cause.
      if (!search.suspects.every((site) => open.includes(site))) search.suspects = [];
    }
    state.searches = state.searches.filter((each) => busy.has(each) || each.pending.length > 0);
    const search = state.searches.find((each) => !busy.has(each));
    if (search !== undefined) return this.stepOf(search);
    const nextSeed = state.seeds[state.startedSeeds];
    if (nextSeed === undefined || open.length === 0) return undefined;
    const parts = ++state.startedSeeds <= DIVIDED_SEEDS ? 2 : 1;
    const added = Array.from({ length: parts }, (_, part): Search => {
      return {
        seed: nextSeed,
        pending: open.filter((site) => site % parts === part),
        suspects: [],
        tries: 0,
      };
    });
    state.searches = [...state.searches, ...added];
    return this.next();
  }

  /** Returns the uncaught sites that are in the sample, or would be if a run reached them. */
  private openSites(): readonly number[] {
    const { sites, size } = this.state;
    const last = sampleOf(this.state)[size - 1] ?? Infinity;
    return [...sites.keys()].filter((site) => site <= last && sites[site]?.caught === undefined);
  }

  private stepOf(search: Search): Step {
    const { seed, pending, suspects, tries, charge } = search;
    const sites = charge !== undefined ? [] : suspects.length > 0 ? suspects.slice(0, tries) : pending;
    this.busy.add(search);
    const onResult = (result: TrialResult): void => {
      this.busy.delete(search);
      if (sites.length === 0) this.onControl(seed, result);
      else this.onTrial(search, sites, result);
      this.maybeConclude(search);
    };
    return [{ seed, sites }, onResult];
  }

  private onControl(seed: number, result: TrialResult): void {
    this.count(result);
    this.state.controls[seed] = result.failure ?? null;
  }

  private onTrial(search: Search, sites: readonly number[], result: TrialResult): void {
    const { failure, acted } = result;
    const [first] = acted;
    if (first === undefined) this.onControl(search.seed, result);
    else this.count(result);
    if (failure === undefined) {
      search.pending = search.pending.filter((site) => !sites.includes(site));
      search.suspects = search.suspects.filter((site) => !sites.includes(site));
      const untried = search.suspects.filter((site) => this.recordOf(site).survivedRuns === 0);
      search.tries = Math.ceil((untried.length || search.suspects.length) / 2);
      for (const site of acted) this.recordOf(site).survivedRuns++;
    } else if (acted.length > 1) {
      // A run tends to fail soon after its cause, and seldom for a mutation that many runs have survived.
      search.suspects = acted
        .toReversed()
        .sort((a, b) => this.recordOf(a).survivedRuns - this.recordOf(b).survivedRuns);
      search.tries = 1;
    } else if (first !== undefined) search.charge = { site: first, how: failure };
  }

  private maybeConclude(search: Search): void {
    const { seed, charge } = search;
    const control = this.state.controls[seed];
    if (control === undefined) return;
    if (control !== null) search.pending = [];
    else if (charge !== undefined) this.recordOf(charge.site).caught ??= { seed, how: charge.how };
    search.charge = undefined;
  }

  private count({ reached }: TrialResult): void {
    this.state.runs++;
    for (const site of reached) this.recordOf(site).isReached = true;
  }

  private recordOf(site: number): SiteRecord {
    const record = this.state.sites[site];
    if (record === undefined) throw new RangeError(`there is no site ${site}`);
    return record;
  }
}
