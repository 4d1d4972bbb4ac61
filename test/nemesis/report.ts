/** Reports what a run did, as numbers and as text. */
import type { CombinedReport } from './combined/combined-load.js';
import { FAULT_KINDS, FAULT_NAMES, type FaultKind } from './faults.js';
import type { Protocol } from './protocols.js';
import type { RoundReport } from './round.js';
import type { Verdict } from './verdict.js';

export interface RunReport {
  readonly verdict: Verdict;
  readonly cluster: string;
  readonly protocol: Protocol;
  readonly seed: number;
  readonly seconds: number;
  readonly rounds: readonly RoundReport[];
  readonly faults: ReadonlyMap<FaultKind, number>;
  /** The kinds of the administrative operations that finished, in order. */
  readonly operations: readonly string[];
  readonly combined: CombinedReport | undefined;
  readonly keptValues: number;
  readonly keptReads: number;
  /** The number of the failed round, or of the last one. */
  readonly historyFile: string;
}

export function describeReport(report: RunReport): string {
  const { cluster, seed, seconds, faults, operations, combined } = report;
  const row = (name: string, count: number): string => `  ${name.padEnd(34)}${String(count).padStart(8)}`;
  return [
    ...(combined === undefined
      ? describeHistories(report)
      : [
          `${cluster}, seed ${seed}: combined run of ${Math.round(seconds)} s`,
          ...combined.figures.map((line) => `  ${line}`),
        ]),
    ...FAULT_KINDS.map((kind) => row(FAULT_NAMES[kind], faults.get(kind) ?? 0)),
    ...[...new Set(operations)].map((kind) =>
      row(`${kind} operations finished`, operations.filter((one) => one === kind).length),
    ),
  ].join('\n');
}

function describeHistories(report: RunReport): string[] {
  const { cluster, protocol, seed, seconds, rounds, keptValues, keptReads } = report;
  const sum = (of: (round: RoundReport) => number): number => rounds.reduce((total, round) => total + of(round), 0);
  const max = (of: (round: RoundReport) => number): number => Math.max(0, ...rounds.map(of));
  const [done, notDone, unknown] = [sum((r) => r.done), sum((r) => r.notDone), sum((r) => r.unknown)];
  return [
    `${cluster}, seed ${seed}: ${rounds.length} rounds in ${Math.round(seconds)} s over ${protocol}`,
    `  ${done + notDone + unknown} operations checked, ${notDone} of them not done, ${unknown} unknown, ${sum((r) => r.nearHits)} answered near`,
    `  ${sum((r) => r.undecidedKeys)} keys were too tangled for the checker`,
    `  ${keptReads} reads of values whose history was over, ${keptValues} of them at the end`,
    `  ${sum((r) => r.transactions)} transactions checked for strict serializability`,
    `  ${sum((r) => r.documentUpdates)} JSON updates checked for taking effect exactly once`,
    `  ${sum((r) => r.messages.received)} messages heard, ${sum((r) => r.messages.owed)} of which were not to be missed`,
    `  whole again ${seconds1(max((r) => r.redundantAfterMs))} s after the last fault at the latest`,
    `  somebody was answered at least every ${seconds1(max((r) => r.longestStallMs))} s`,
  ];
}

export function describeRound(number: number, round: RoundReport): string {
  const { done, notDone, unknown, redundantAfterMs, longestStallMs, failures } = round;
  const codes = [...failures].map(([code, count]) => `${code} ${count}`).join(', ');
  return `round ${number}: ${done} done, ${notDone} not done, ${unknown} unknown; whole after ${seconds1(redundantAfterMs)} s, longest stall ${seconds1(longestStallMs)} s; ${codes}`;
}

/** Describes a failed run, and how to investigate it. */
export function describeFailure({ verdict, seed, historyFile, combined }: RunReport, folder: string): string {
  if (verdict.type === 'passed') return '';
  const titles = { violation: 'broken promise', stuck: 'no recovery', defect: 'defect' } as const;
  return [
    `${titles[verdict.type]}, seed ${seed}: ${verdict.details}`,
    ...(combined?.violations ?? []),
    combined !== undefined
      ? `violations.log, stalls.log, faults.log and the nodes' logs: ${folder}`
      : `history: ${historyFile} (npm run nemesis -- --judge FILE judges it again); what was done to whom, and the nodes' logs: ${folder}`,
  ].join('\n');
}

function seconds1(ms: number): string {
  return (ms / 1000).toFixed(1);
}
