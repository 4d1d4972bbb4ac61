/** Formats a cluster overview for terminals. It shows as much of a node's web dashboard as fits. */
import { formatBytes, formatDuration } from '../../base/amounts.js';
import { sanitizeText } from '../../base/sanitize-text.js';
import { presentResident } from '../../service/reports/resident.js';
import type { GlossaryTerm } from '../../service/reports/status/glossary.js';
import type { NodeOverview, Overview } from '../../service/reports/status/overview.js';
import { fittingTable, type Cell } from './tables.js';

/** The column names, which are keys of WORDS, where they are explained. */
export const COLUMNS: readonly GlossaryTerm[] = [
  'node',
  'role',
  'reads/s',
  'writes/s',
  'p50',
  'p99',
  'loop lag',
  'hits',
  'keys',
  'memory',
  'resident',
  'uptime',
];
/** The columns shown on a narrow terminal, most important first. */
const PRIORITY_COLUMNS: readonly GlossaryTerm[] = [
  'node',
  'role',
  'reads/s',
  'writes/s',
  'p99',
  'memory',
  'resident',
  'loop lag',
  'hits',
];
/** The number of lines other than list rows: sentences, headings, and the node table without its node rows. */
const OTHER_LINES = 11;
const MIN_ROWS = 3;
const MAX_KEY_LENGTH = 40;

/**
 * @param maxColumns The maximum line width in characters.
 * @param lines The number of lines available.
 */
export function overviewTables(overview: Overview, maxColumns: number, lines: number): string {
  const { nodes, findings, reshape, busiest, slow, largest, now, summary } = overview;
  const recovery = [...overview.recovery, ...(reshape === undefined ? [] : [reshape.text])];
  const findingLines = findings.flatMap(({ severity, text, toDo }) => [
    `${severity === 'problem' ? '!' : '-'} ${text}`,
    ...toDo.map((sentence) => `    ${sentence}`),
  ]);
  const left = lines - nodes.length - findingLines.length - recovery.length - OTHER_LINES;
  const rows = Math.max(MIN_ROWS, Math.floor(left / 3));
  const list = (head: readonly string[], cells: readonly (readonly Cell[])[]): string =>
    cells.length === 0 ? '' : fittingTable(head, cells.slice(0, rows), head, maxColumns);
  return [
    summary,
    [...findingLines, ...recovery].join('\n'),
    fittingTable(COLUMNS, [...nodes.map(row), total(overview)], PRIORITY_COLUMNS, maxColumns),
    list(
      ['hot key', 'ops/s', 'share'],
      busiest.map(({ key, perSecond, share }) => [sanitizeText(key, MAX_KEY_LENGTH), rate(perSecond), percent(share)]),
    ),
    list(
      ['slow request', 'duration', 'time', 'node', 'key', 'result', 'client'],
      slow.map(({ type, ms, atMs, nodeId, key, code, client }) => [
        type,
        time(ms),
        clock(atMs),
        nodeId,
        sanitizeText(key, MAX_KEY_LENGTH),
        code,
        client,
      ]),
    ),
    list(
      ['largest key found', 'size'],
      largest.map(({ key, bytes }) => [sanitizeText(key, MAX_KEY_LENGTH), formatBytes(bytes)]),
    ),
    now.failuresPerSecond > 0 ? `${rate(now.failuresPerSecond)} requests per second fail` : '',
  ]
    .filter((paragraph) => paragraph !== '')
    .join('\n\n');
}

function row({ nodeId, up, role, now, keys, bytes, residentBytes, uptimeMs }: NodeOverview): Cell[] {
  if (!up) return [nodeId, 'down', ...new Array<string>(COLUMNS.length - 2).fill('-')];
  const work =
    now === undefined
      ? new Array<string>(6).fill('-')
      : [
          rate(now.readsPerSecond),
          rate(now.writesPerSecond),
          time(now.p50Ms),
          time(now.p99Ms),
          time(now.lateMs),
          percent(now.hitRate),
        ];
  return [nodeId, role, ...work, keys, formatBytes(bytes), presentResident(residentBytes), formatDuration(uptimeMs)];
}

function total({ now, total: { keys, bytes, residentBytes } }: Overview): Cell[] {
  const work = [
    rate(now.readsPerSecond),
    rate(now.writesPerSecond),
    time(now.p50Ms),
    time(now.p99Ms),
    '-',
    percent(now.hitRate),
  ];
  return ['total', '-', ...work, keys, formatBytes(bytes), presentResident(residentBytes), '-'];
}

const rate = (perSecond: number): string => perSecond.toFixed(perSecond > 0 && perSecond < 10 ? 1 : 0);
const percent = (share: number | null): string => (share === null ? '-' : `${Math.round(100 * share)}%`);
const clock = (atMs: number): string => new Date(atMs).toTimeString().slice(0, 8);

function time(ms: number | null): string {
  if (ms === null) return '-';
  return `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;
}
