/** Describes internal errors and what they cost, and says what the operator can do about it. Pure. */
import { WHOLE_STORE } from '../../../core/cluster/containment/strikes.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import type { ContainmentReport, StoppedPartition } from '../containment-report.js';

/** A finding whose text has no full stop. */
interface Notice {
  readonly severity: 'problem' | 'hint';
  readonly text: string;
  readonly toDo: readonly string[];
}

const NOTHING: ContainmentReport = { quarantines: 0, suspectCopies: [], stoppedPartitions: [], voidWrites: [] };
/** `--json` and the bug report have the others. */
const MAX_PLACES_SHOWN = 3;

const counted = (count: number, one: string, many: string): string => `${count} ${count === 1 ? one : many}`;

/** Formats a wall-clock time like 2027-01-05T04:33:47Z. */
export function formatTime(atMs: number): string {
  return new Date(atMs).toISOString().replace(/\.\d+/, '');
}

/** Returns whether an earlier error still costs requests or redundancy. */
export function isContaining({ containment = NOTHING }: ClusterReport): boolean {
  return containment.quarantines + containment.suspectCopies.length > 0;
}

/** Returns the clauses for the summary of a status. */
export function summarizeContainment({ containment = NOTHING }: ClusterReport): readonly string[] {
  const { stoppedPartitions, suspectCopies, quarantines } = containment;
  const counts = [
    [stoppedPartitions.length, 'stopped partition', 'stopped partitions'],
    [suspectCopies.length, 'suspect copy', 'suspect copies'],
    [quarantines, 'quarantine', 'quarantines'],
  ] as const;
  const parts = counts.filter(([count]) => count > 0).map(([count, one, many]) => counted(count, one, many));
  return parts.length === 0 ? [] : [`but internal errors have left ${parts.join(', ')}`];
}

/** Returns the most urgent notice first. */
export function describeInternalErrors(report: ClusterReport): readonly Notice[] {
  const { stoppedPartitions, suspectCopies, quarantines, voidWrites } = report.containment ?? NOTHING;
  const notices: Notice[] = stoppedPartitions.map((stopped) => ({
    severity: 'problem',
    text:
      `partition ${stopped.partition} has stopped after an internal error, and refuses ` +
      (stopped.servesReads ? 'writes' : 'reads and writes'),
    toDo: waysOut(report, stopped),
  }));
  for (const nodeId of new Set(suspectCopies.map((copy) => copy.nodeId))) {
    const partitions = suspectCopies.filter((copy) => copy.nodeId === nodeId).map(({ partition }) => partition);
    const text = partitions.includes(WHOLE_STORE)
      ? `${nodeId} has a suspect store, and serves nothing until it has rebuilt that from its snapshot and log`
      : `${nodeId} has a suspect copy of partition ${partitions.join(', ')}, and resyncs once the group can spare it`;
    notices.push({ severity: 'hint', text, toDo: [] });
  }
  if (quarantines > 0) {
    const text = `${counted(quarantines, 'key or job is', 'keys or jobs are')} quarantined after internal errors`;
    notices.push({ severity: 'problem', text, toDo: ['list the quarantines: dcache cluster quarantine'] });
  }
  const last = voidWrites.at(-1);
  if (last !== undefined) {
    const text =
      `${counted(last.number, 'committed write has', 'committed writes have')} failed on a majority, and had no ` +
      `effect; the latest at ${formatTime(last.atMs)}: ${last.error}`;
    notices.push({ severity: 'hint', text, toDo: [] });
  }
  const errors = report.nodes.flatMap(errorLines);
  const toDo = ['this is a bug in dcache; collect what a report needs: dcache cluster bug-report'];
  return [
    ...notices,
    ...errors.map((text, i): Notice => ({ severity: 'hint', text, toDo: i === errors.length - 1 ? toDo : [] })),
  ];
}

function errorLines({ nodeId, internalErrors = [] }: NodeReport): readonly string[] {
  const lines = internalErrors.slice(0, MAX_PLACES_SHOWN).map(({ count, scope, lastAtMs, summary }) => {
    const errors = counted(count, 'internal error', 'internal errors');
    return `${nodeId} has had ${errors} of scope ${scope}, last at ${formatTime(lastAtMs)}: ${summary}`;
  });
  const others = internalErrors.length - lines.length;
  if (others === 0) return lines;
  return [...lines, `${nodeId} has had earlier internal errors at ${counted(others, 'other place', 'other places')}`];
}

/** Returns the steps by which a stopped partition continues (I165 c). */
export function waysOut({ nodes }: ClusterReport, stopped: StoppedPartition): readonly string[] {
  const { suspectNodes, missingNodes, awaitedNodes } = stopped;
  const down = missingNodes.filter((id) => !nodes.some(({ nodeId, up }) => nodeId === id && up)).join(', ');
  if (awaitedNodes.length > 0)
    return [`bring ${awaitedNodes.join(', ')} back, and it continues without loss: dcache cluster recover`];
  const hasJournal = (id: string): boolean =>
    ['always', 'everysec'].includes(nodes.find(({ nodeId }) => nodeId === id)?.ecc?.persistence?.persist ?? '');
  const restart = `restart ${suspectNodes.join(', ')}${suspectNodes.length > 1 ? ', one at a time' : ''}`;
  if (suspectNodes.every(hasJournal))
    return [`${restart}: the journal precedes the error; if the error recurs, it takes a release that fixes it`];
  return [
    ...(down === '' ? [] : [`bring ${down} back first, or the restart costs other groups too`]),
    `no journal has this partition, so ${restart}, and then review and accept the loss: dcache cluster recover --accept-data-loss`,
  ];
}
