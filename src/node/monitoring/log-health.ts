/**
 * Reports a Raft log whose disk hangs. It runs on the main thread, because the thread that writes the log is blocked in
 * that case (docs/internals/persistence.md, I38).
 */
import { LogWatch, newLogActivityMemory } from '../../actors/control/raft/log-watch.js';
import type { Logger } from '../../base/log.js';
import { overdueFlushMs } from '../../core/cluster/leases/ecc-timings.js';
import type { NodeConfig } from '../config/config.js';

export class LogHealth {
  readonly memory = newLogActivityMemory();
  private readonly watch: LogWatch;
  private readonly description: string;

  constructor({ nodeId, dataFolder, ecc, timings }: NodeConfig, logger: Logger, onChange: () => void) {
    const limitMs = Math.round(ecc === undefined ? timings.hangMs : overdueFlushMs(ecc.timings));
    this.description = `the disk of ${nodeId} hangs: a write to the Raft log has not completed within ${limitMs} ms`;
    this.watch = new LogWatch(this.memory, limitMs, (isOverdue) => {
      if (isOverdue)
        logger.error({ folder: dataFolder }, `${this.description}; the node does not participate until it completes`);
      else logger.info({ folder: dataFolder }, 'the overdue write to the Raft log has completed');
      onChange();
    });
  }

  /** The reason why the node is not ready, while a write is overdue. */
  get problem(): string | undefined {
    return this.watch.isOverdue ? this.description : undefined;
  }

  /** Must be called several times per second. */
  check(): void {
    this.watch.check(performance.now());
  }
}
