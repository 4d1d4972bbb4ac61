/** Formats the state of a cluster for display: a table of nodes and a one-sentence summary. */
import { presentBytes, presentTime } from '../../base/amounts.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { presentResident } from '../../service/reports/resident.js';
import {
  obstacles,
  memoryLimitSentence,
  MORE_DISK,
  recoveryLines,
  diskProblems,
  savingSentence,
  summary,
  TAKE_NOTE,
  undoneSentence,
  versionSentence,
  waitingSlots,
} from '../../service/reports/status/sentences.js';
import { expiryPauseSentence, RESUME_EXPIRY, settingLines } from '../../service/reports/status/settings.js';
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
const FIRST = ['node', 'role', 'keys', 'bytes', 'resident', 'uptime', 'pid', 'client'];

/** @param maxColumns The maximum line width in characters. */
export function statusTable(report: ClusterReport, maxColumns = Infinity): string {
  const { nodes, map } = report;
  const table =
    map === undefined ? fittingTable(COLUMNS, nodes.map(row), FIRST, maxColumns) : eccTable(nodes, map, maxColumns);
  const disks = diskProblems(report).map((lack) => `${lack}; ${MORE_DISK}`);
  const lines = [
    ...obstacles(report),
    ...recoveryLines(nodes),
    ...waitingSlots(report),
    ...disks,
    ...guaranteeLines(report),
  ];
  const paused = expiryPauseSentence(report);
  if (paused !== undefined) lines.push(`${paused}; if that was killed, repeat it, or run: ${RESUME_EXPIRY}`);
  const undone = undoneSentence(report);
  if (undone !== undefined) lines.push(`${undone}; ${TAKE_NOTE}`);
  const paragraphs = [
    table,
    [memoryLimitSentence(report), ...settingLines(report)].join('\n').trim(),
    lines.join('\n'),
    summary(report),
    savingSentence(report),
    versionSentence(report),
  ];
  return paragraphs.filter((paragraph) => paragraph !== '').join('\n\n');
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
    presentBytes(bytes),
    presentResident(node.residentBytes),
    presentTime(uptimeMs),
  ];
}
