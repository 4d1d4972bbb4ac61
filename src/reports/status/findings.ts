/** What is wrong in a cluster, as far as its nodes can tell, and what somebody can do about it. Pure. */
import type { RecoveringNode } from '../../recovery/recovery-state.js';
import type { ClusterReport } from '../cluster-report.js';
import { explain } from './explanation.js';
import { diskProblems, MORE_DISK, TAKE_NOTE, undoneSentence } from './sentences.js';
import { startCommand } from './start-command.js';

export interface Finding {
  readonly severity: 'problem' | 'hint';
  readonly text: string;
  /** Sentences; a command to type stands behind a colon, at the end. */
  readonly toDo: readonly string[];
}

/** What an overview says of a node, as far as it is looked at here. */
export interface NodeLoad {
  readonly nodeId: string;
  readonly up: boolean;
  readonly capBytes: number;
  readonly freeBytes: number;
  /** Of the last minute; 0 unless it was asked for so long. */
  readonly leastAnswerMs: number;
  readonly timeline: Readonly<Record<'endMs' | 'lateMs', readonly (number | null)[]>>;
}

/** A main thread that is late by so much, or an answer that takes as long, can be felt. */
const SLOW_MS = 50;
/** A busy machine is slow for a moment now and then: only what lasts is worth a word. */
const LASTING_MS = 60_000;
/** So many times slower than the usual node: with all of them slow it is the machine, or the load. */
const SLOWER_THAN_OTHERS = 4;
/** A key with such a share of the requests is work for one node only. */
const HOT_SHARE = 0.2;
/** Fewer requests for a key trouble nobody. */
const HOT_PER_SECOND = 100;
const LEAST_FREE = 0.05;

export function findingsOf(
  report: ClusterReport,
  state: readonly RecoveringNode[],
  nodes: readonly NodeLoad[],
  busiest: readonly { readonly key: string; readonly share: number; readonly perSecond: number }[],
): readonly Finding[] {
  const { missing, toDo } = explain(report, state, startCommand);
  const isWhole = missing.length === 0 && toDo.length === 0;
  return [
    ...(isWhole
      ? []
      : [
          {
            severity: 'problem',
            text: `${missing.join('; ') || 'An operator must decide how to continue'}.`,
            toDo,
          } as const,
        ]),
    ...diskProblems(report).map((lack): Finding => ({ severity: 'hint', text: `${lack}.`, toDo: [MORE_DISK] })),
    ...[undoneSentence(report) ?? []]
      .flat()
      .map((undone): Finding => ({ severity: 'hint', text: `${undone}.`, toDo: [TAKE_NOTE] })),
    ...slowNodes(nodes, isWhole),
    ...fullNodes(nodes),
    ...hotKeys(busiest),
  ];
}

/** @param isWhole whether the cluster could do without one of its nodes for a moment */
function slowNodes(nodes: readonly NodeLoad[], isWhole: boolean): readonly Finding[] {
  const up = nodes.filter((node) => node.up);
  return up.flatMap((node) => {
    const others = up.filter((other) => other !== node);
    const late = outstanding(node, others, leastLateMs, 'had an event-loop lag of');
    const waits = outstanding(node, others, ({ leastAnswerMs }) => leastAnswerMs, 'had a peer round-trip time of');
    if (late === undefined && waits === undefined) return [];
    const text = `${node.nodeId} has been slow for a minute: it ${late ?? waits}.`;
    const look = 'check its machine for other users of CPU time or memory, and check its network: top';
    const restart = `or restart it while the other nodes serve: dcache cluster restart ${node.nodeId}`;
    return [{ severity: 'hint', text, toDo: isWhole ? [look, restart] : [look] }];
  });
}

/** Of the last minute; 0 unless it is all known. */
function leastLateMs({ timeline: { endMs, lateMs } }: NodeLoad): number {
  const sinceMs = (endMs.at(-1) ?? 0) - LASTING_MS;
  if ((endMs[0] ?? Infinity) > sinceMs) return 0;
  return Math.min(...lateMs.filter((_, i) => (endMs[i] ?? 0) > sinceMs).map((ms) => ms ?? 0));
}

/** "was late by 200 ms or more, the others by 20 ms", if that is much more than usual. */
function outstanding(
  node: NodeLoad,
  others: readonly NodeLoad[],
  of: (node: NodeLoad) => number,
  what: string,
): string | undefined {
  const usual = others.map(of).sort((a, b) => a - b)[Math.floor(others.length / 2)] ?? 0;
  const ms = of(node);
  if (ms < SLOW_MS || ms < SLOWER_THAN_OTHERS * usual) return undefined;
  return `${what} at least ${Math.round(ms)} ms throughout, the other nodes ${Math.round(usual)} ms`;
}

function fullNodes(nodes: readonly NodeLoad[]): readonly Finding[] {
  const full = nodes.filter(({ up, capBytes, freeBytes }) => up && capBytes > 0 && freeBytes < LEAST_FREE * capBytes);
  if (full.length === 0) return [];
  const names = full.map(({ nodeId }) => nodeId).join(', ');
  const text =
    `${names} ${full.length === 1 ? 'has' : 'have'} less than 5% of --max-memory left: keys are evicted, or ` +
    'writes are rejected.';
  const toDo = ['restart nodes with a larger --max-memory, or add a node: dcache cluster add NAME'];
  return [{ severity: 'hint', text, toDo }];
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
