/**
 * Draws the workloads of a run. Each seed takes a subset, and some take very few, so that rare mixtures dominate some
 * runs (Groce et al., Swarm Testing, ISSTA 2012).
 */
import type { Draw } from '../scenario/draw.js';
import type { Parameters } from '../scenario/parameters.js';
import { workloadNamed, WORKLOADS } from './catalog.js';
import { conditionsOf } from './conditions.js';
import type { Workload } from './workload.js';

/** The percentage of the workloads that a run takes. */
const DENSITIES = [8, 8, 15, 15, 30];
const PARTNER_PERCENT = 67;

/** Adds the workloads in this order, except for those that conflict with the run or with an earlier one. */
export function withWorkloads(drawn: Parameters, workloads: readonly Workload[], draw: Draw): Parameters {
  let parameters = drawn;
  let chosen: readonly Workload[] = [];
  for (const workload of workloads) {
    const all = [...chosen, workload];
    const conflicts = (candidate: Parameters): boolean => {
      const conditions = [...conditionsOf(candidate), ...all.flatMap(({ causes = [] }) => causes)];
      return all.some(({ cannotBear }) => cannotBear.some((each) => conditions.includes(each)));
    };
    if (conflicts(parameters)) continue;
    const prepared = workload.prepare?.(parameters, draw) ?? parameters;
    if (!conflicts(prepared)) [parameters, chosen] = [prepared, all];
  }
  return { ...parameters, workload: { ...parameters.workload, names: chosen.map(({ name }) => name) } };
}

export function drawWorkloads(parameters: Parameters, draw: Draw): Parameters {
  const density = draw.one('share of the workloads', ...DENSITIES);
  const ranked = WORKLOADS.map((workload) => {
    const rank = draw.stream(`workload: ${workload.name}`).below(10_000) / (workload.weight ?? 1);
    return { workload, rank };
  }).sort((a, b) => a.rank - b.rank);
  // A run without two workloads that it can bear takes the next ones.
  for (let count = ranked.filter(({ rank }) => rank < 100 * density).length; ; count++) {
    const workloads = ranked.slice(0, count).map(({ workload }) => workload);
    const chosen = withWorkloads(parameters, workloads, draw).workload.names;
    const partners = chosen
      .flatMap((name) => workloadNamed(name).partners ?? [])
      .filter((name) => draw.percent(`partner: ${name}`, PARTNER_PERCENT));
    const result = withWorkloads(parameters, [...new Set([...chosen, ...partners])].map(workloadNamed), draw);
    if (result.workload.names.length >= 2 || count >= ranked.length) return result;
  }
}
