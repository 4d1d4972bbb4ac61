/** Launches the cluster of a benchmark, and owns the clients that connect to it. */
import { rmSync } from 'node:fs';
import { Redis, type RedisOptions } from 'ioredis';
import { portOf } from '../../../src/base/address.js';
import { isFullyRedundant } from '../../../src/core/cluster/redundancy.js';
import { bufferCodec, DcacheClient } from '../../../src/index.js';
import type { ClientCredentials } from '../../../src/net/security/client-dialer.js';
import type { ClusterReport } from '../../../src/service/reports/cluster-report.js';
import { type ClusterShape, type NodeFlags, ProcessCluster } from '../../support/process-cluster.js';

export interface BenchShape extends ClusterShape {
  /** The `bin/dcache` of another build. */
  readonly program?: string | undefined;
  readonly credentials?: ClientCredentials | undefined;
}

/** The client options for filling a cluster. Every key has one writer, so that a write may be sent again. */
export const BULK_WRITES = { timeoutMs: 60_000, retryUnknownWrites: true };

export class BenchCluster extends ProcessCluster {
  private readonly closers: (() => unknown)[] = [];

  constructor(shape: BenchShape) {
    super(shape);
    const { program, credentials = {} } = shape;
    if (program !== undefined) this.programOf = () => program;
    this.credentials = credentials;
    // This covers a forced exit, such as a second Ctrl-C.
    process.once('exit', this.removeFolder);
  }

  static override start(shape: BenchShape, flags: NodeFlags = {}): Promise<BenchCluster> {
    return new BenchCluster(shape).startOrStop(flags);
  }

  /** The plain Redis ports of the founders. */
  get redisPorts(): number[] {
    return this.founders.map((id) => portOf(this.planOf(id).redis));
  }

  connect(options = { timeoutMs: 20_000 }): DcacheClient<Buffer> {
    const client = new DcacheClient({ endpoints: this.endpoints, codec: bufferCodec, ...options });
    this.closers.push(() => client.close());
    return client;
  }

  /** Spreads the connections evenly over the nodes. */
  connectRedis(count: number, ids = this.founders, options: Pick<RedisOptions, 'maxRetriesPerRequest'> = {}): Redis[] {
    return Array.from({ length: count }, (_, i) => {
      const client = new Redis(`redis://${this.planOf(ids[i % ids.length] ?? '').redis}`, options);
      this.closers.push(() => client.disconnect());
      return client;
    });
  }

  untilFullyRedundant(deadlineMs?: number, queried = 'n1'): Promise<ClusterReport> {
    const check = () => this.status(queried).then((report) => isFullyRedundant(report) && report);
    return this.until('the cluster is fully redundant', check, deadlineMs);
  }

  override async stop(signal?: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    await Promise.all(this.closers.splice(0).map((close) => close()));
    await super.stop(signal);
    process.off('exit', this.removeFolder);
  }

  private readonly removeFolder = (): void => rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
}

/** Sums the series whose name and labels start with `prefix`. */
export function totalOf(metrics: string, prefix: string): number {
  const lines = metrics.split('\n').filter((line) => line.startsWith(prefix));
  return lines.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(' '))), 0);
}
