/** Formats the results of a cluster scrub for display: a table of nodes and a one-sentence summary. */
import { formatBytes } from '../../base/amounts.js';
import type { ScrubProgress } from '../../service/scrub-run.js';
import { plainTable, type Cell } from './tables.js';

export interface ScrubbedNode {
  readonly nodeId: string;
  /** Undefined if the node was not scrubbed, or its scrub did not finish. */
  readonly progress?: ScrubProgress;
  /** The reason why some of the node's data was not checked. */
  readonly problem?: string;
}

const COLUMNS = ['node', 'shards', 'read', 'repaired', 'not repaired', 'not checked', ''];

export function scrubTable(nodes: readonly ScrubbedNode[]): string {
  return plainTable(COLUMNS, nodes.map(row));
}

export function totalOf(parts: readonly ScrubProgress[]): ScrubProgress {
  const sum = (name: keyof ScrubProgress): number => parts.reduce((total, part) => total + part[name], 0);
  return {
    stripes: sum('stripes'),
    stripesDone: sum('stripesDone'),
    shards: sum('shards'),
    bytes: sum('bytes'),
    mended: sum('mended'),
    unmended: sum('unmended'),
    unchecked: sum('unchecked'),
  };
}

/** @param isComplete Whether every node was scrubbed and every shard could be checked. */
export function verdictOf({ shards, mended, unmended }: ScrubProgress, isComplete: boolean): string {
  const rest = isComplete ? '' : '; not everything could be checked: scrub again when all nodes are up and in sync';
  if (unmended > 0) {
    return `${many(unmended, 'shard')} could not be repaired: too much of the stripe is corrupt or missing${rest}`;
  }
  const found =
    mended === 0 ? `${many(shards, 'shard')} checked, all intact` : `${many(mended, 'corrupt shard')} repaired`;
  return `${found}${rest}`;
}

function many(count: number, what: string): string {
  return `${count} ${what}${count === 1 ? '' : 's'}`;
}

function row({ nodeId, progress, problem }: ScrubbedNode): Cell[] {
  if (progress === undefined) return [nodeId, '-', '-', '-', '-', '-', problem ?? ''];
  const { shards, bytes, mended, unmended, unchecked } = progress;
  return [nodeId, shards, formatBytes(bytes), mended, unmended, unchecked, problem ?? ''];
}
