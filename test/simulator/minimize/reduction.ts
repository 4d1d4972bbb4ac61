/**
 * Describes what is omitted from a run, as a few plain values that together with the seed determine the shortened run.
 * They are printed after minimization (minimize.ts) and accepted by `npm run simulate -- --cut`.
 */
import { widestCode } from '../../../src/core/cluster/code-layout.js';
import type { Parameters } from '../scenario/parameters.js';

export interface Reduction {
  /** Varies the world's random numbers. An omission shifts all later numbers, so several salts are tried. */
  readonly salt: number;
  /** The safety phase ends here. */
  readonly endMs?: number;
  /** The schedule indexes of the faults that are kept. */
  readonly schedule?: readonly number[];
  /** The workloads that are kept. */
  readonly workloads?: readonly string[];
  /** The thresholds that stay lowered. */
  readonly thresholds?: readonly string[];
  readonly nodes?: number;
  readonly clients?: number;
  /** The number of operations per client before everything is healed. */
  readonly operations?: number;
  readonly keys?: number;
  /** No message is lost, doubled or late. */
  readonly quietNetwork?: boolean;
}

export const NOTHING: Reduction = { salt: 0 };

export function applyReduction(parameters: Parameters, cut: Reduction): Parameters {
  const { workload, network, ecc } = parameters;
  const nodes = cut.nodes ?? parameters.nodes;
  const safetyMs = cut.endMs ?? parameters.safetyMs;
  const kept = cut.schedule?.flatMap((index) => parameters.schedule[index] ?? []) ?? parameters.schedule;
  return {
    ...parameters,
    salt: cut.salt,
    nodes,
    safetyMs,
    thresholds: Object.fromEntries(
      Object.entries(parameters.thresholds ?? {}).filter(([name]) => cut.thresholds?.includes(name) ?? true),
    ),
    schedule: kept.map((scheduled) =>
      scheduled.victim === 'leader' ? scheduled : { ...scheduled, victim: scheduled.victim % nodes },
    ),
    workload: {
      ...workload,
      names: cut.workloads ?? workload.names,
      clients: cut.clients ?? workload.clients,
      maxOperations: cut.operations ?? workload.maxOperations,
      keys: cut.keys ?? workload.keys,
    },
    network:
      cut.quietNetwork === true
        ? { ...network, lossPerMille: 0, duplicatePerMille: 0, stragglePerMille: 0, callLossPerMille: 0 }
        : network,
    ecc:
      ecc === undefined || nodes === parameters.nodes ? ecc : { ...ecc, code: widestCode(nodes), joiners: undefined },
  };
}

/** @throws Error If the text is not a cut in JSON. */
export function parseReduction(text: string): Reduction {
  const value: unknown = JSON.parse(text);
  if (!isReduction(value)) throw new TypeError('it is not what --minimize has printed');
  return value;
}

function isReduction(value: unknown): value is Reduction {
  if (typeof value !== 'object' || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  const isCount = (field: unknown): boolean => typeof field === 'number' && field >= 0;
  const numbers = ['salt', 'endMs', 'nodes', 'clients', 'operations', 'keys'];
  for (const [name, field] of fields) {
    if (numbers.includes(name) && isCount(field)) continue;
    if (name === 'quietNetwork' && typeof field === 'boolean') continue;
    const isNames = name === 'workloads' || name === 'thresholds';
    if (isNames && Array.isArray(field) && field.every((each) => typeof each === 'string')) continue;
    if (name === 'schedule' && Array.isArray(field) && field.every(isCount)) continue;
    return false;
  }
  return fields.has('salt');
}
