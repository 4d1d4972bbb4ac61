/** Identifies the problems that a cluster's nodes can detect, and what the operator can do about them. Pure. */
import { formatDuration } from '../../../base/amounts.js';
import type { RecoveringNode } from '../../../core/recovery/recovery-state.js';
import { type ClusterEvent, downEvent } from '../activity/cluster-events.js';
import type { ClusterReport } from '../cluster-report.js';
import { describeUndecodable } from './compression-status.js';
import { explain } from './explanation.js';
import { describeInternalErrors } from './internal-errors.js';
import { successorsOf } from './node-positions.js';
import { DISK_SPACE_HINT, diskProblems, JOURNAL_HINT, missingJournal } from './disks.js';
import { ACKNOWLEDGE_LOSS_HINT, describeRollback, LOST_FILES_HINT, lostFiles, saturationLines } from './sentences.js';
import { startCommand } from './start-command.js';
import { CRASH_LOOP_HINT, describeCrashLoops } from './suspects.js';
import { ALMOST_FULL_HINT, describeAlmostFull } from './writable-memory.js';

export interface Finding {
  readonly severity: 'problem' | 'hint';
  readonly text: string;
  /** The advice, as sentences. A command to type comes at the end, after a colon. */
  readonly toDo: readonly string[];
}

/** A key with this share of the requests is a hot key, whose load falls on a single node. */
const HOT_SHARE = 0.2;
/** A key with a lower request rate causes no trouble. */
const HOT_PER_SECOND = 100;

export function findingsOf(
  report: ClusterReport,
  state: readonly RecoveringNode[],
  busiest: readonly { readonly key: string; readonly share: number; readonly perSecond: number }[],
): readonly Finding[] {
  const { missing, toDo } = explain(report, state, startCommand);
  const isFullyRedundant = missing.length === 0 && toDo.length === 0;
  return [
    ...(isFullyRedundant
      ? []
      : [
          {
            severity: 'problem',
            text: `${missing.join('; ') || 'An operator must decide how to continue'}.`,
            toDo,
          } as const,
        ]),
    ...describeInternalErrors(report).map((finding) => ({ ...finding, text: `${finding.text}.` })),
    ...lostFiles(report).map((line): Finding => ({ severity: 'problem', text: `${line}.`, toDo: [LOST_FILES_HINT] })),
    ...describeCrashLoops(report).map((line): Finding => ({
      severity: 'hint',
      text: `${line}.`,
      toDo: [CRASH_LOOP_HINT],
    })),
    ...saturationLines(report.nodes).map((line): Finding => ({
      severity: 'hint',
      text: `${line}.`,
      toDo: ['send fewer or smaller requests of that kind, or spread the clients and keys over more nodes'],
    })),
    ...diskProblems(report).map((lack): Finding => ({ severity: 'hint', text: `${lack}.`, toDo: [DISK_SPACE_HINT] })),
    ...[missingJournal(report) ?? []]
      .flat()
      .map((lack): Finding => ({ severity: 'hint', text: `${lack}.`, toDo: [JOURNAL_HINT] })),
    ...[describeRollback(report) ?? []]
      .flat()
      .map((undone): Finding => ({ severity: 'hint', text: `${undone}.`, toDo: [ACKNOWLEDGE_LOSS_HINT] })),
    ...describeUndecodable(report.nodes).map((text): Finding => ({
      severity: 'hint',
      text,
      toDo: ['Delete or overwrite the keys whose requests fail.'],
    })),
    ...[describeAlmostFull(report.nodes) ?? []]
      .flat()
      .map((line): Finding => ({ severity: 'hint', text: `${line}.`, toDo: [ALMOST_FULL_HINT] })),
    ...hotKeys(busiest),
  ];
}

/**
 * Reports for how long nodes have been down, as far as the events show it.
 * @param events Newest first.
 * @param replaceAfterMs Returns 0 if the node is never replaced.
 */
export function downtimes(
  report: ClusterReport,
  events: readonly ClusterEvent[],
  nowMs: number,
  replaceAfterMs: (nodeId: string) => number,
): readonly Finding[] {
  return report.nodes.flatMap(({ nodeId, up }): Finding[] => {
    const sinceMs = events.find(({ text }) => text === downEvent(nodeId))?.atMs;
    if (up || sinceMs === undefined) return [];
    const leftMs = sinceMs + replaceAfterMs(nodeId) - nowMs;
    const spares = leftMs > 0 ? successorsOf(report, nodeId).nodes.join(', ') : '';
    const replacement = ` In about ${formatDuration(leftMs)}, --replace-after moves its shards to ${spares}.`;
    const text = `${nodeId} has been down for ${formatDuration(nowMs - sinceMs)}.${spares === '' ? '' : replacement}`;
    return [{ severity: 'hint', text, toDo: [] }];
  });
}

function hotKeys(
  busiest: readonly { readonly key: string; readonly share: number; readonly perSecond: number }[],
): readonly Finding[] {
  return busiest
    .filter(({ share, perSecond }) => share >= HOT_SHARE && perSecond >= HOT_PER_SECOND)
    .map(({ key, share, perSecond }) => ({
      severity: 'hint',
      text:
        `The hot key ${key} receives ${Math.round(100 * share)}% of the requests, ${Math.round(perSecond)} ` +
        'ops/s. One node serves all of them.',
      toDo: ['cache its value briefly in the application, or spread it over several keys'],
    }));
}
