/** Formats the state of a cluster for display: a table of nodes and a one-sentence summary. */
import { formatBytes, formatDuration } from '../../base/amounts.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { presentResident } from '../../service/reports/resident.js';
import { describeInternalErrors } from '../../service/reports/status/internal-errors.js';
import { describeUnusable, suggestReshape } from '../../service/reports/status/layout-advice.js';
import { describeParity } from '../../service/reports/status/parity.js';
import { describeReshape } from '../../service/reports/status/reshape-status.js';
import { DISK_SPACE_HINT, diskProblems, JOURNAL_HINT, missingJournal } from '../../service/reports/status/disks.js';
import {
  notServingReasons,
  describeMemoryLimits,
  jobLines,
  recoveryLines,
  restartLines,
  saturationLines,
  LOST_FILES_HINT,
  lostFiles,
  describeCompression,
  summary,
  ACKNOWLEDGE_LOSS_HINT,
  describeRollback,
  describeVersion,
  describeUnassigned,
} from '../../service/reports/status/sentences.js';
import { describeExpiryPause, RESUME_EXPIRY, settingLines } from '../../service/reports/status/settings.js';
import {
  describeSuspect,
  latencyLines,
  suspectAdvice,
  suspectsOf,
  CRASH_LOOP_HINT,
  describeCrashLoops,
} from '../../service/reports/status/suspects.js';
import {
  ALMOST_FULL_HINT,
  describeAlmostFull,
  describeWritable,
} from '../../service/reports/status/writable-memory.js';
import { guaranteeLines } from '../../service/reports/status/write-guarantee.js';
import { eccTable } from './ecc-table.js';
import { fittingTable, type Cell } from './tables.js';

const COLUMNS = [
  'node',
  'pid',
  'client',
  'control',
  'role',
  'term',
  'commit',
  'applied',
  'keys',
  'bytes',
  'resident',
  'uptime',
];

/** The columns shown on a narrow terminal, most important first. */
const PRIORITY_COLUMNS = ['node', 'role', 'keys', 'bytes', 'resident', 'uptime', 'pid', 'client'];

/**
 * @param maxColumns The maximum line width in characters.
 * @param showsLatencies Whether to list the latencies even if no node is slow.
 */
export function statusTable(report: ClusterReport, maxColumns = Infinity, showsLatencies = false): string {
  const { nodes, map } = report;
  const table =
    map === undefined
      ? fittingTable(COLUMNS, nodes.map(row), PRIORITY_COLUMNS, maxColumns)
      : eccTable(nodes, map, maxColumns);
  const disks = diskProblems(report).map((problem) => `${problem}; ${DISK_SPACE_HINT}`);
  const unjournaled = missingJournal(report);
  if (unjournaled !== undefined) disks.push(`${unjournaled}\n  ${JOURNAL_HINT}`);
  const suspects = suspectsOf(report);
  const lost = lostFiles(report);
  const lines = [
    ...describeInternalErrors(report).map(({ text, toDo }) => [text, ...toDo].join('\n  ')),
    ...(lost.length === 0 ? [] : [...lost, `  ${LOST_FILES_HINT}`]),
    ...suspects.map((suspect) => [describeSuspect(suspect), ...suspectAdvice(suspect)].join('\n  ')),
    ...describeCrashLoops(report).map((line) => `${line}\n  ${CRASH_LOOP_HINT}`),
    ...notServingReasons(report),
    ...saturationLines(nodes),
    ...recoveryLines(nodes),
    ...restartLines(report),
    ...describeUnassigned(report),
    ...disks,
    ...guaranteeLines(report),
  ];
  const almostFull = describeAlmostFull(nodes);
  if (almostFull !== undefined) lines.push(`${almostFull}\n  ${ALMOST_FULL_HINT}`);
  const paused = describeExpiryPause(report);
  if (paused !== undefined) lines.push(`${paused}; if none is running, resume it: ${RESUME_EXPIRY}`);
  const undone = describeRollback(report);
  if (undone !== undefined) lines.push(`${undone}; ${ACKNOWLEDGE_LOSS_HINT}`);
  const reshape = describeReshape(report);
  if (reshape !== undefined) lines.push(reshape);
  const suggestion = suggestReshape(report);
  const parity = describeParity(report);
  const paragraphs = [
    table,
    showsLatencies || suspects.length > 0 ? latencyLines(report).join('\n') : '',
    [
      describeMemoryLimits(report),
      ...settingLines(report),
      describeWritable(nodes),
      ...capacityLines(report),
      parity && `parity: ${parity}`,
    ]
      .filter((line) => line !== '')
      .join('\n'),
    lines.join('\n'),
    jobLines(nodes).join('\n'),
    summary(report),
    describeCompression(report),
    describeVersion(report),
    suggestion === undefined ? '' : `${suggestion.reason}: ${suggestion.command}`,
  ];
  return paragraphs.filter((paragraph) => paragraph !== '').join('\n\n');
}

function capacityLines(report: ClusterReport): readonly string[] {
  const unusable = describeUnusable(report);
  return unusable === undefined ? [] : [`${unusable.text}; ${unusable.fix}`];
}

function row(node: NodeReport): Cell[] {
  const { nodeId, clientAddress, controlAddress } = node;
  if (!node.up) return [nodeId, '-', clientAddress || '-', controlAddress, 'down', '-', '-', '-', '-', '-', '-', '-'];
  const { pid, role, term, commit, applied, keys, bytes, uptimeMs } = node;
  return [
    nodeId,
    pid,
    clientAddress,
    controlAddress,
    role,
    term,
    commit,
    applied,
    keys,
    formatBytes(bytes),
    presentResident(node.residentBytes),
    formatDuration(uptimeMs),
  ];
}
