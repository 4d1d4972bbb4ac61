/**
 * Defines the events that `cluster recover` reports while it watches: one per line with --json, and otherwise a
 * sentence or a progress bar.
 */
import { assertNever } from '../../../base/assert.js';
import type { RecoveringNode, RecoveryStage } from '../../../core/recovery/recovery-state.js';
import type { SuspectReport } from '../cluster-report.js';
import { describeResync } from './sentences.js';
import { hostPlaceholderNote } from './start-command.js';
import { describeSuspect, suspectAdvice } from './suspects.js';

export type RecoveryEvent =
  /** The progress of a node that is not fully in sync. */
  | ({ readonly event: 'progress'; readonly node: string; readonly percent: number } & Omit<
      RecoveringNode,
      'nodeId' | 'fraction'
    >)
  /** Nothing starts the node automatically, so the operator must run this command on its machine. */
  | { readonly event: 'start-it-now'; readonly node: string; readonly command: string }
  /** The node had been permanently removed and may now join again. */
  | { readonly event: 're-admitted'; readonly node: string; readonly command: string }
  /** The node is slow or on probation. */
  | ({ readonly event: 'suspect'; readonly node: string } & SuspectReport)
  /** The outcome of --readmit. */
  | { readonly event: 'exclusion-ended' | 'not-suspect'; readonly node: string }
  /** The node has all its data and is primary where it should be. `elapsedMs` is how long it was watched. */
  | { readonly event: 'back'; readonly node: string; readonly elapsedMs: number }
  /** Too few of the nodes that held these groups' data can return, so the operator must decide. */
  | { readonly event: 'lost'; readonly groups: readonly number[] }
  /** No node responds. */
  | { readonly event: 'unreachable' };

export type ProgressEvent = Extract<RecoveryEvent, { event: 'progress' }>;

/** The stages in which the percentage is meaningful. */
const PROGRESS_STAGES: readonly RecoveryStage[] = ['refilling', 'learning', 'catching-up'];

export function progressEvent({ nodeId, fraction, ...rest }: RecoveringNode): ProgressEvent {
  return { event: 'progress', node: nodeId, percent: Math.floor(100 * fraction), ...rest };
}

export function describeEvent(event: RecoveryEvent): string {
  switch (event.event) {
    case 'progress':
      return `${event.node}: ${PROGRESS_STAGES.includes(event.stage) ? `${event.percent}%, ` : ''}${describeProgress(event)}`;
    case 'start-it-now':
      return (
        `${event.node} is down and will not restart by itself. On its machine, run:\n    ${event.command}\n  or ` +
        'replace it with another machine: the same command with --replace and the new addresses'
      );
    case 're-admitted':
      return `${event.node}: may join again; start it${hostPlaceholderNote(event.command)}: ${event.command}`;
    case 'suspect': {
      const suspect = { ...event, nodeId: event.node };
      return [describeSuspect(suspect), ...suspectAdvice(suspect)].join('\n  ');
    }
    case 'exclusion-ended':
      return `${event.node}: readmitted; it will not be excluded for ten minutes`;
    case 'not-suspect':
      return `${event.node}: neither slow nor on probation, so there is nothing to readmit`;
    case 'back':
      return `${event.node}: back in sync after ${(event.elapsedMs / 1000).toFixed(1)} s`;
    case 'lost':
      return (
        `data of ${event.groups.length === 1 ? 'group' : 'groups'} ${event.groups.join(', ')} is lost: more ` +
        'nodes failed than the erasure code tolerates. To continue without it: dcache cluster recover ' +
        '--accept-data-loss'
      );
    case 'unreachable':
      return 'no node is reachable';
    default:
      return assertNever(event, 'recovery event');
  }
}

/** Returns the text after a node's progress bar, which itself shows the percentage. */
export function describeProgress(event: ProgressEvent): string {
  const { stage, done, total, reason, bytes } = event;
  const source = bytes === undefined ? `entry ${done} of ${total}` : `a snapshot, ${describeResync(bytes)}`;
  const groups = `${done} of ${total} groups in sync`;
  switch (stage) {
    case 'starting':
      return `not serving yet: ${reason}`;
    case 'short-of-nodes':
      return 'is up, and waiting for more nodes';
    case 'waiting':
      return `is up, ${groups}`;
    case 'refilling':
      return bytes === undefined || bytes.totalBytes === 0
        ? `resyncing, ${groups}`
        : `resyncing, ${describeResync(bytes)}, ${groups}`;
    case 'handing-back':
      return 'in sync, and becoming primary again';
    case 'learning':
      return `learner, ${source}; it votes when it has caught up`;
    case 'catching-up':
      return `catching up, ${source}`;
    default:
      return IDLE_STAGE_TEXT[stage];
  }
}

const IDLE_STAGE_TEXT: Readonly<Record<Extract<RecoveryStage, 'back' | 'down' | 'removed'>, string>> = {
  back: 'in sync',
  down: 'unreachable',
  removed: 'was removed from the cluster, and its shard positions are vacant',
};
