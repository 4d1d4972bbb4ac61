/** The containment of a simulated process. An internal error that the run has not planted is a defect. */
import type { LogFields, Logger } from '../../src/base/log.js';
import { NULL_METRICS } from '../../src/base/metrics.js';
import type { RegistryChange } from '../../src/core/cluster/membership/registry.js';
import type { ClusterView } from '../../src/core/cluster/view.js';
import { Containment } from '../../src/service/containment/containment.js';
import { type ErrorScope, InternalErrors } from '../../src/service/containment/internal-errors.js';
import { NodeRegistry } from '../../src/service/node-registry.js';
import { PlantedBug } from '../support/planted-bug.js';
import type { WallClock } from './clock.js';
import type { SimThread } from './thread.js';

export interface SimContainmentDeps {
  readonly nodeId: string;
  readonly thread: SimThread;
  readonly clock: WallClock;
  readonly logger: Logger;
  readonly propose: (change: RegistryChange) => Promise<boolean>;
  readonly onDefect: (error: unknown) => void;
}

class CheckedErrors extends InternalErrors {
  private readonly onDefect: (error: unknown) => void;

  constructor({ logger, clock, onDefect }: SimContainmentDeps) {
    super({ logger, metrics: NULL_METRICS, wallMs: () => clock.nowMs() });
    this.onDefect = onDefect;
  }

  override record(error: unknown, scope: ErrorScope, fields?: LogFields): string {
    if (error instanceof PlantedBug || (error instanceof Error && error.cause instanceof PlantedBug))
      return super.record(error, scope, fields);
    this.onDefect(error);
    return 'a defect';
  }
}

export class SimContainment extends Containment {
  private readonly registry: NodeRegistry;

  constructor(deps: SimContainmentDeps) {
    const { nodeId, thread, clock, logger, propose } = deps;
    const registry = new NodeRegistry({ propose, untilReplicated: () => Promise.resolve() });
    const onThread = (): Promise<void> => new Promise((resolve) => thread.post(resolve));
    super({
      nodeId,
      errors: new CheckedErrors(deps),
      scheduler: thread,
      logger,
      wallMs: () => clock.nowMs(),
      commit: (plan) => registry.commit(() => plan(registry.entries)).finally(onThread),
    });
    this.registry = registry;
  }

  override onView(view: ClusterView): void {
    super.onView(view);
    this.registry.onApplied(view.registry);
  }
}
