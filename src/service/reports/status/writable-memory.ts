/** Describes how much can still be written, for the status, the dashboard and `doctor`. Pure. */
import { formatBytes } from '../../../base/amounts.js';
import { policyNamed } from '../../../core/store/reclaim/eviction-policy.js';
import type { NodeReport } from '../cluster-report.js';

/**
 * A node is almost full below the smaller of two amounts. The writable memory is uncertain by some segments per partition,
 * so a large node needs a smaller share. `DcacheMemoryAlmostFull` in deploy/alerts.yaml agrees.
 */
export const MIN_WRITABLE = { share: 0.15, large: { share: 0.04, bytes: 32 * 1024 * 1024 } } as const;

export function minWritableShareOf({ capacityBytes = 0 }: Pick<NodeReport, 'capacityBytes'>): number {
  const { share, large } = MIN_WRITABLE;
  return Math.min(share, large.share + large.bytes / capacityBytes);
}

export const ALMOST_FULL_HINT = 'delete keys, add a node, or raise the limit: dcache cluster config maxmemory SIZE';

type Figures = Pick<NodeReport, 'writableBytes' | 'capacityBytes'>;

/** Returns the writable share of the fullest node, since any node can refuse a write, or null if none reports it. */
export function writableShareOf(nodes: readonly Figures[]): number | null {
  const shares = nodes.flatMap(({ writableBytes, capacityBytes }) =>
    writableBytes === undefined || capacityBytes === undefined ? [] : [writableBytes / capacityBytes],
  );
  return shares.length === 0 ? null : Math.min(...shares);
}

function amountAt(node: NodeReport): string {
  const percent = Math.round(100 * (writableShareOf([node]) ?? 0));
  return `${formatBytes(node.writableBytes ?? 0)} (${percent}%) at ${node.nodeId}`;
}

function fullestOf(nodes: readonly NodeReport[]): NodeReport | undefined {
  const share = writableShareOf(nodes);
  return share === null ? undefined : nodes.find((node) => writableShareOf([node]) === share);
}

/** Returns a line such as "writable: 80 MiB (31%) at n2, the fullest node". Empty if no node has a limit. */
export function describeWritable(nodes: readonly NodeReport[]): string {
  const fullest = fullestOf(nodes);
  if (fullest === undefined) return '';
  if (policyOf(fullest) === 'lru') return 'writable: 100%, because any key can be evicted';
  return `writable: ${amountAt(fullest)}${nodes.length > 1 ? ', the fullest node' : ''}`;
}

/** Returns the warning for the nodes that will soon refuse writes, if there are any. */
export function describeAlmostFull(nodes: readonly NodeReport[]): string | undefined {
  const full = nodes.filter((node) => (writableShareOf([node]) ?? 1) < minWritableShareOf(node));
  const fullest = fullestOf(full);
  if (fullest === undefined) return undefined;
  const names = `${full.map(({ nodeId }) => nodeId).join(', ')} ${full.length === 1 ? 'has' : 'have'}`;
  const cause = policyOf(fullest) === 'noeviction' ? 'nothing is evicted' : 'only keys with a TTL are evicted';
  const when = fullest.writableBytes === 0 ? `at ${fullest.nodeId}` : `after another ${amountAt(fullest)}`;
  const percent = Math.ceil(100 * Math.max(...full.map(minWritableShareOf)));
  return `${names} less than ${percent}% left for new data, and ${cause}: writes are refused ${when}`;
}

function policyOf({ settings }: NodeReport): ReturnType<typeof policyNamed> {
  return policyNamed(settings?.values['maxmemory-policy'] ?? '');
}
