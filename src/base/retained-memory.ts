/**
 * Lists what a node keeps beyond the end of a request, for INFO and the metrics (docs/operations/sizing.md). Each item
 * owns its bytes, counts its overhead and has a limit per node. A cache enforces its own limit and is only observed
 * here. Connections charge their state to an account, because it cannot be evicted.
 */
import { LIMITS } from './limits.js';
import type { Metrics } from './metrics.js';

const CHARGED_ITEMS = [
  'connections',
  'client_names',
  'subscriptions',
  'unread_messages',
  'tracked_prefixes',
  'watched_keys',
  'queued_commands',
  'blocked_commands',
] as const;
export const RETAINED_ITEMS = [
  ...CHARGED_ITEMS,
  'subscriber_counts',
  'wait_queues',
  'script_texts',
  'compiled_scripts',
  'function_libraries',
  'completion_records',
  'write_fences',
  'tracked_keys',
  'tracked_primary_keys',
  'near_cache_holds',
  'rebuilt_segments',
  'backlogs',
  'buffer_pool',
  'slow_log',
] as const;
export type ChargedItem = (typeof CHARGED_ITEMS)[number];
export type RetainedItem = (typeof RETAINED_ITEMS)[number];

export interface Usage {
  readonly bytes: number;
  readonly limitBytes: number;
}

const UNUSED: Usage = { bytes: 0, limitBytes: 0 };

export class RetainedMemory {
  /** Returns the limit of an account. The node sets it. */
  limitOf: (item: ChargedItem) => number = () => LIMITS.minClientStateBytes;
  private readonly charged = new Map<ChargedItem, number>();
  private readonly sources = new Map<RetainedItem, () => Usage>();

  constructor(metrics: Metrics) {
    for (const item of CHARGED_ITEMS)
      this.observe(item, () => ({ bytes: this.charged.get(item) ?? 0, limitBytes: this.limitOf(item) }));
    for (const item of RETAINED_ITEMS) {
      metrics.gauge('retainedMemory', { item }, () => this.usageOf(item).bytes);
      metrics.gauge('retainedMemoryLimit', { item }, () => this.usageOf(item).limitBytes);
    }
  }

  observe(item: RetainedItem, read: () => Usage): void {
    this.sources.set(item, read);
  }

  usageOf(item: RetainedItem): Usage {
    return this.sources.get(item)?.() ?? UNUSED;
  }

  fits(item: ChargedItem, addedBytes: number): boolean {
    const bytes = (this.charged.get(item) ?? 0) + addedBytes;
    return bytes <= LIMITS.minClientStateBytes || bytes <= this.limitOf(item);
  }

  /** A negative number releases bytes. */
  charge(item: ChargedItem, bytes: number): void {
    this.charged.set(item, (this.charged.get(item) ?? 0) + bytes);
  }
}
