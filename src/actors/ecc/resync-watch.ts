/**
 * Reacts to a resync that does not fit under the node's memory limit, which would otherwise be sent the same segments
 * again and again. It raises a derived limit, or else pauses the resync with a backoff.
 */
import { ResyncBackoff } from '../../core/recovery/resync-backoff.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { Replica } from '../../core/replication/replica.js';
import type { ShardStoreDeps } from './ports.js';

type ResyncWatchDeps = Pick<ShardStoreDeps, 'tryRaiseLimit' | 'keepLoaded' | 'memoryRules' | 'logger'>;

export class ResyncWatch {
  readonly backoff = new ResyncBackoff();
  private readonly deps: ResyncWatchDeps;
  private isEvicting = false;
  private isLoaded = false;

  constructor(deps: ResyncWatchDeps) {
    this.deps = deps;
  }

  /** @param memory Undefined until the groups are known. */
  check(replicas: readonly Replica[], memory: NodeMemory | undefined, nowMs: number): void {
    const areInSync = replicas.every(({ isInSync }) => isInSync);
    if (memory !== undefined) this.keepLoaded(memory, areInSync && replicas.length > 0);
    if (areInSync) {
      this.backoff.onInSync();
      memory?.resync.onInSync();
    }
    if (memory?.exceedsLimit === true) this.tryRaiseLimit(memory, false);
    if (!replicas.some(({ lacksMemory }) => lacksMemory)) return;
    const pauseMs = this.backoff.onOutOfMemory(nowMs);
    if (pauseMs === undefined) return;
    const { maxBytes } = this.deps.memoryRules;
    if (memory !== undefined && memory.diskLimitBytes < maxBytes)
      return this.deps.logger.warn(
        { limitBytes: memory.diskLimitBytes, pauseMs },
        "this node's share of the data does not fit on its disk: free disk space, or delete keys; the resync will be retried",
      );
    if (this.tryRaiseLimit(memory, true)) return;
    this.deps.logger.warn(
      { maxBytes, pauseMs },
      "this node's share of the data does not fit under --max-memory: raise the limit with " +
        'dcache cluster config maxmemory SIZE, or delete keys; the resync will be retried',
    );
  }

  /** Call it first when the groups are opened, since their primaries may evict before the next check. */
  keepLoaded(memory: NodeMemory, isComplete = false): void {
    if (this.isLoaded) return;
    this.isLoaded = isComplete;
    if (this.deps.keepLoaded?.(memory.neededLimitBytes + memory.slackBytes, isComplete) === true)
      memory.onLimitRaised();
  }

  tryRaiseLimit(memory: NodeMemory | undefined, isResyncing: boolean): boolean {
    if (memory === undefined || this.deps.tryRaiseLimit?.(memory.neededLimitBytes, isResyncing) !== true) return false;
    memory.onLimitRaised();
    return true;
  }

  maybeLogEviction(memory: NodeMemory | undefined): void {
    const deficitBytes = memory?.resync.evictingBytes ?? 0;
    if (deficitBytes > 0 && !this.isEvicting)
      this.deps.logger.warn({ deficitBytes }, "this node's share has outgrown its memory limit: its primaries evict");
    this.isEvicting = deficitBytes > 0;
  }
}
