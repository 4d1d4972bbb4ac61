/**
 * Finds the pairs of features that no run has combined. A feature is a workload, a setting, or a kind of fault that has
 * occurred. Many bugs need just two of them (Kuhn et al., Software Fault Interactions, 2004).
 */
import type { Mode } from '../../../src/base/ids.js';
import { POLICIES } from '../../../src/core/store/reclaim/eviction-policy.js';
import { faultsOf } from '../fault-counts.js';
import type { RunReport } from '../run.js';
import type { Parameters } from '../scenario/parameters.js';
import { WORKLOADS } from '../workloads/catalog.js';

export interface RunFeatures {
  readonly mode: Mode;
  readonly features: readonly string[];
}

export interface Feature {
  readonly name: string;
  /** The conditions that a run with it has, by their names in `Workload.cannotBear`. */
  readonly brings: readonly string[];
  readonly cannotBear: readonly string[];
}

interface Setting extends Partial<Feature> {
  readonly name: string;
  readonly onlyIn?: Mode;
  readonly isIn: (parameters: Parameters) => boolean;
}

const limitsOf = ({ memoryRules }: Parameters) => memoryRules.filter(({ maxBytes }) => maxBytes < Infinity);

const SETTINGS: readonly Setting[] = [
  { name: 'the Map store', onlyIn: 'raft', isIn: ({ store }) => store === 'map' },
  { name: 'compression', cannotBear: ['the Map store'], isIn: ({ compresses }) => compresses },
  { name: 'older releases', isIn: ({ mixedReleases }) => mixedReleases !== undefined },
  { name: 'detection of slow nodes', isIn: ({ detectsSlowNodes }) => detectsSlowNodes === true },
  { name: 'lowered thresholds', isIn: ({ thresholds = {} }) => Object.keys(thresholds).length > 0 },
  { name: 'memory limits', isIn: (parameters) => limitsOf(parameters).length > 0 },
  ...POLICIES.map((name): Setting => ({
    name: `policy ${name}`,
    brings: name === 'noeviction' ? ['memory limits'] : ['memory limits', 'eviction'],
    cannotBear: POLICIES.filter((other) => other !== name).map((other) => `policy ${other}`),
    isIn: (parameters) => limitsOf(parameters).some(({ policy }) => policy === name),
  })),
  { name: 'journals', onlyIn: 'ecc', isIn: ({ ecc }) => ecc?.journals !== undefined },
  { name: 'undone writes', onlyIn: 'ecc', isIn: ({ ecc }) => ecc?.journals?.settings.at(-1)?.persist === 'everysec' },
  { name: 'declared losses', onlyIn: 'ecc', isIn: ({ ecc }) => ecc?.loss !== undefined },
  { name: 'triggered faults', isIn: ({ faults }) => faults.areTriggered === true },
  { name: 'zones', onlyIn: 'ecc', isIn: ({ ecc }) => (ecc?.zones ?? 1) > 1 },
  { name: 'replacement of nodes', onlyIn: 'ecc', isIn: ({ ecc }) => (ecc?.replaceAfterMs ?? 0) > 0 },
  { name: 'stopped clocks', onlyIn: 'ecc', isIn: ({ ecc }) => ecc?.clocksPause === true },
];

export function featuresOfRun({ mode, parameters, faults }: RunReport): RunFeatures {
  const settings = SETTINGS.filter(({ isIn }) => isIn(parameters)).map(({ name }) => name);
  const occurred = faultsOf(mode).filter((kind) => faults.of(kind) > 0);
  return { mode, features: [...parameters.workload.names, ...settings, ...occurred] };
}

/** Returns the features that a run of this mode may have. */
export function featuresOfMode(mode: Mode): readonly Feature[] {
  const workloads = WORKLOADS.filter(({ cannotBear }) => !cannotBear.includes(`${mode} mode`));
  return [
    ...workloads.map(({ name, causes = [], cannotBear }) => ({ name, brings: causes, cannotBear })),
    ...SETTINGS.filter(({ onlyIn = mode }) => onlyIn === mode).map(({ name, brings = [], cannotBear = [] }) => ({
      name,
      brings: [name, ...brings],
      cannotBear,
    })),
    ...faultsOf(mode).map((name) => ({ name, brings: [name], cannotBear: [] })),
  ];
}

/** Leaves out the pairs that exclude each other, and those of a feature that no run has. */
export function describePairs(all: readonly Feature[], runs: readonly RunFeatures[]): string {
  const partners = new Map<string, Set<string>>();
  for (const { features } of runs) {
    for (const name of features) partners.set(name, new Set([...(partners.get(name) ?? []), ...features]));
  }
  const excludes = (a: Feature, b: Feature): boolean => a.cannotBear.some((each) => b.brings.includes(each));
  // The rarest come first, so that a line names what is scarce and then everything that it has not met.
  const countOf = ({ name }: Feature): number => partners.get(name)?.size ?? 0;
  const seen = all.filter((each) => countOf(each) > 0).sort((a, b) => countOf(a) - countOf(b));
  let [possible, missing] = [0, 0];
  const lines = seen.flatMap((feature, i) => {
    const others = seen.slice(i + 1).filter((other) => !excludes(feature, other) && !excludes(other, feature));
    const unmet = others.filter(({ name }) => partners.get(feature.name)?.has(name) !== true);
    possible += others.length;
    missing += unmet.length;
    return unmet.length === 0 ? [] : [`  ${feature.name} with: ${unmet.map(({ name }) => name).join(', ')}`];
  });
  const unseen = all.filter((each) => countOf(each) === 0).map(({ name }) => name);
  return [
    `${missing} of ${possible} pairs of features are in none of the ${runs.length} runs`,
    ...(unseen.length === 0 ? [] : [`  in no run at all: ${unseen.join(', ')}`]),
    ...lines,
  ].join('\n');
}

export function describePairsByMode(runs: readonly RunFeatures[]): readonly string[] {
  return [...new Set(runs.map(({ mode }) => mode))].sort().map((mode) => {
    const ofMode = runs.filter((run) => run.mode === mode);
    return `${mode} mode: ${describePairs(featuresOfMode(mode), ofMode)}`;
  });
}
