/** Tells an operator which timings a cluster needs whose nodes are too far apart for the configured ones. */
import type { ControlTimings } from '../../actors/control/control-options.js';
import type { Logger } from '../../base/log.js';
import type { NodeLatency } from '../../core/cluster/health/node-health.js';
import type { EccTimings } from '../../core/cluster/leases/ecc-timings.js';

/** Distance delays every round, whereas load spares some, so the fastest of this many counts. */
const ROUNDS = 5;
const HEADROOM = 1.2;

export class TimingAdvisor {
  /** Undefined while the timings suffice. Read-only for other classes. */
  advice: string | undefined;
  private readonly maxRoundTripMs: number;
  /** Scaling these together keeps the relations that a node checks at startup. */
  private readonly flags: Readonly<Record<string, number>>;
  private readonly logger: Logger;
  private recentMs: readonly number[] = new Array<number>(ROUNDS).fill(0);

  constructor({ tickMs, electionTicks }: ControlTimings, ecc: EccTimings | undefined, logger: Logger) {
    this.logger = logger;
    this.maxRoundTripMs = ecc === undefined ? tickMs * electionTicks : maxRoundTripMs(ecc);
    this.flags = {
      'tick-ms': tickMs,
      ...(ecc && {
        'heartbeat-ms': ecc.heartbeatMs,
        'lease-ms': ecc.leaseMs,
        'heartbeat-timeout-ms': ecc.heartbeatTimeoutMs,
        'link-timeout-ms': ecc.linkTimeoutMs,
      }),
    };
  }

  onRound(latencies: readonly NodeLatency[]): void {
    const sorted = latencies.flatMap(({ roundTripMs }) => roundTripMs ?? []).sort((a, b) => a - b);
    const medianMs = sorted[(sorted.length - 1) >> 1];
    if (medianMs === undefined) return;
    this.recentMs = [...this.recentMs.slice(1), medianMs];
    const wasSufficient = this.advice === undefined;
    this.advice = this.adviceFor(Math.round(Math.min(...this.recentMs)));
    if (wasSufficient && this.advice !== undefined) this.logger.warn({}, this.advice);
  }

  private adviceFor(roundTripMs: number): string | undefined {
    if (roundTripMs <= this.maxRoundTripMs) return undefined;
    const factor = Math.ceil((HEADROOM * roundTripMs) / this.maxRoundTripMs);
    const flags = Object.entries(this.flags).map(([name, ms]) => `--${name} ${factor * ms}`);
    return (
      `round trips between nodes take ${roundTripMs} ms, but the timings allow ${this.maxRoundTripMs} ms: ` +
      `stop all nodes, and start them with ${flags.join(' ')}`
    );
  }
}

/**
 * A quorum check must return while the previous one still counts (I4 b). A lease must last until the reply to the next
 * heartbeat, which the leader may defer by one more period.
 */
function maxRoundTripMs({ minElectionTimeoutMs, leaseMs, heartbeatMs }: EccTimings): number {
  return Math.min(minElectionTimeoutMs, leaseMs - 2 * heartbeatMs) - heartbeatMs / 2;
}
