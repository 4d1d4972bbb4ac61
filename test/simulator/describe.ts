/** Formats the outcome of a run as text. */
import type { Verdict } from './cluster.js';
import type { RunReport } from './run.js';
import type { Parameters } from './scenario/parameters.js';

/** @param traced Whether the trace has been printed already. */
export function describeFailure({ seed, mode, verdict, parameters }: RunReport, traced = false): string {
  const what = `seed ${seed} (${mode}, ${parameters.nodes} nodes) failed: ${describeVerdict(verdict)}`;
  if (traced) return what;
  const again = commandOf({ seed, mode, parameters });
  const lowered = describeThresholds(parameters)
    .map((line) => `\n${line}`)
    .join('');
  return `${what}${lowered}\nto see how: ${again} --trace --history history.jsonl\nto shorten it: ${again} --minimize`;
}

/** Returns the command that repeats a run. */
export function commandOf({ seed, mode, parameters }: Pick<RunReport, 'seed' | 'mode' | 'parameters'>): string {
  return `npm run simulate -- --mode ${mode} --seed ${seed} --workloads '${parameters.workload.names.join()}'`;
}

/** Returns a line with the lowered thresholds, if there are any. */
function describeThresholds({ thresholds = {} }: Parameters): readonly string[] {
  const all = Object.entries(thresholds).map(([name, value]) => `${name}=${value}`);
  return all.length === 0 ? [] : [`  thresholds: ${all.join(' ')}`];
}

function describeVerdict(verdict: Verdict): string {
  switch (verdict.type) {
    case 'passed':
      return 'passed';
    case 'violation':
      return `broken invariant at ${verdict.atMs.toFixed(3)} ms: ${verdict.invariant}; ${verdict.details}`;
    case 'stuck':
      return `no recovery until ${verdict.atMs.toFixed(3)} ms: ${verdict.details}`;
    case 'defect':
      return `defect at ${verdict.atMs.toFixed(3)} ms: ${verdict.details}`;
  }
}

/** "5 faults, 3 nodes, 2 clients, ..." */
export function describeSize({ schedule, nodes, workload, safetyMs }: Parameters): string {
  const { clients, keys, maxOperations } = workload;
  const operations = maxOperations === Infinity ? '' : `, ${maxOperations} operations each`;
  return `${schedule.length} faults, ${nodes} nodes, ${clients} clients, ${keys} keys${operations}, healed at ${safetyMs} ms`;
}

/** Describes the drawn faults of the run, and the final violation. */
export function describeSchedule({ parameters, verdict }: RunReport): string {
  const { ecc, schedule } = parameters;
  const code = ecc === undefined ? '' : `RS(${ecc.code.k},${ecc.code.m}), `;
  return [
    `  ${code}${describeSize(parameters)}`,
    ...describeThresholds(parameters),
    ...schedule.map(({ atMs, fault, victim }) => {
      const target = victim === 'leader' ? 'the leader' : `n${victim + 1}`;
      return `  ${String(atMs).padStart(6)} ms  ${fault.padEnd(34)}${target}`;
    }),
    `  ${describeVerdict(verdict)}`,
  ].join('\n');
}
