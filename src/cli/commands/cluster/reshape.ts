import { Flags } from '@oclif/core';
import type { Connection } from '../../../admin/connection.js';
import { formatDuration } from '../../../base/amounts.js';
import { DcacheError } from '../../../base/errors.js';
import type { ShapeReport } from '../../../core/cluster/map/map-report.js';
import { type ReshapePlan, type ReshapeRequest, throwIfRefused } from '../../../core/cluster/reshape/shape-plan.js';
import { reshape } from '../../../net/grpc/cluster-client.js';
import { pause } from '../../../platform/system/pause.js';
import { cleanUpOnExit } from '../../../platform/system/stop-signals.js';
import { describeShape } from '../../../service/reports/status/reshape-status.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { NegativeAnswer } from '../../failure.js';
import { withConnectionFlags } from '../../hints/connection-hints.js';
import { startBars } from '../../output/progress-bars.js';
import { confirmWithOperator } from '../../recover/accept-loss.js';
import { reportSource, type ReportSource } from '../../../admin/report-source.js';
import { followReshape, isTransient, type ReshapeProgress } from '../../reshape/follow-reshape.js';
import { Retries } from '../../../transfer/retries.js';
import { reshapeTable } from '../../tables/reshape-table.js';

const POLL_MS = 500;
/** How long a request is repeated while the leader changes. */
const MAX_RETRY_MS = 15_000;
const STILL_RUNNING =
  'the reshape continues in the cluster: `dcache cluster reshape` follows it again, and `dcache cluster reshape ' +
  '--cancel` goes back';

export default class ClusterReshape extends BaseCommand {
  static override summary = 'Change the erasure code or the number of groups while the cluster serves';
  static override description = [
    'Prints the plan, asks for confirmation, shows the progress, and returns when all hash slots have moved. The ' +
      'work continues if the command is interrupted; repeat the command to follow it again. An omitted --k or --m ' +
      'keeps its value, so without both the command only fits the number of groups to the nodes.',
    'Exit code 0: the cluster has the shape, or with --dry-run could begin; 1: declined, or cancelled by another ' +
      'command. With --json it prints one event per line: "plan", "progress" and finally "result".',
  ].join('\n\n');
  static override examples = [
    '<%= config.bin %> cluster reshape --k 8 --m 2 --dry-run',
    '<%= config.bin %> cluster reshape --k 8 --m 2',
    '<%= config.bin %> cluster reshape --cancel',
  ];
  static override flags = {
    ...connectionFlags,
    k: Flags.integer({ description: 'data shards of the new code', min: 1, max: 255 }),
    m: Flags.integer({ description: 'parity shards of the new code: the node failures tolerated', min: 0, max: 255 }),
    'dry-run': Flags.boolean({ description: 'print the plan and change nothing' }),
    cancel: Flags.boolean({ description: 'return to the shape before the running reshape', exclusive: ['k', 'm'] }),
    yes: Flags.boolean({ char: 'y', description: 'do not ask for confirmation', env: 'DCACHE_YES' }),
  };

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterReshape);
    const { k, m, cancel = false } = flags;
    // The source discovers the other nodes, because the only given one may restart.
    const source = reportSource(flags);
    const { nodes } = await source.fetch();
    const endpoints = [flags.endpoints, ...nodes.map(({ clientAddress }) => clientAddress)].join(',');
    const connection = { ...flags, endpoints };
    const plan = await request(connection, { k, m, cancel, dryRun: true });
    const isChange = plan.action === 'begin' || plan.action === 'cancel';
    if (this.jsonEnabled()) this.logJson({ event: 'plan', ...plan });
    else if (isChange) this.log(`${reshapeTable(plan)}\n`);
    throwIfRefused(plan);
    if (!isChange) this.printNotice(describeUnchanged(plan, cancel));
    if (flags['dry-run'] || plan.action === 'none') return { event: 'result', changed: false };
    if (isChange && !flags.yes) await this.confirm(plan);

    const startedAtMs = performance.now();
    const { to, mapIndex } = isChange ? await request(connection, { k, m, cancel, dryRun: false }) : plan;
    const shape = await this.follow(source, mapIndex);
    const elapsedMs = Math.round(performance.now() - startedAtMs);
    // A cancellation that is repeated after the reshape has finished finds nothing to do.
    const wanted = describeShape(cancel ? plan.to : to);
    if (describeShape(shape) !== wanted)
      throw new NegativeAnswer(`the cluster has ended with ${describeShape(shape)} instead of ${wanted}`);
    this.printNotice(`the cluster now has ${wanted} (after ${formatDuration(elapsedMs)})`);
    return { event: 'result', changed: true, ...shape, elapsedMs };
  }

  /** Writes one event per line, including the final result. */
  protected override logJson(json: unknown): void {
    process.stdout.write(`${JSON.stringify(json)}\n`);
  }

  private async confirm({ action, to }: ReshapePlan): Promise<void> {
    const ask = this.jsonEnabled() ? undefined : confirmWithOperator();
    if (ask === undefined)
      throw new DcacheError('INVALID_ARGUMENT', 'there is no terminal to ask for confirmation: add --yes');
    if (!(await ask(`${action === 'cancel' ? 'Go back' : 'Reshape'} to ${describeShape(to)}?`)))
      throw new NegativeAnswer('nothing was changed');
  }

  private async follow(source: ReportSource, mapIndex: number): Promise<ShapeReport> {
    const bars = this.jsonEnabled() ? undefined : await startBars();
    const onProgress = (progress: ReshapeProgress): void => {
      const { percent, paused } = progress;
      const note = paused === null ? 'of the hash slots' : `of the hash slots; paused: ${withConnectionFlags(paused)}`;
      if (this.jsonEnabled()) this.logJson({ event: 'progress', ...progress });
      else if (bars === undefined) this.printNotice(`${percent}% ${note}`);
      else bars.update('', percent, note);
    };
    const stopHandling = cleanUpOnExit(() => {
      bars?.stop();
      process.stderr.write(`${withConnectionFlags(STILL_RUNNING)}\n`);
    });
    try {
      return await followReshape(mapIndex, {
        fetchReport: () => source.fetch(),
        onProgress,
        pause: () => pause(POLL_MS),
      });
    } finally {
      stopHandling();
      bars?.stop();
    }
  }
}

/** The request is idempotent, so it is repeated even if its outcome is unknown. */
function request(connection: Connection, asked: ReshapeRequest): Promise<ReshapePlan> {
  const mayRetry = (error: unknown): boolean =>
    isTransient(error) || (error instanceof DcacheError && error.code === 'OUTCOME_UNKNOWN');
  return new Retries(MAX_RETRY_MS, mayRetry).run(() =>
    callCluster(connection, (address, timeoutMs, dialer) => reshape(address, asked, timeoutMs, dialer)),
  );
}

function describeUnchanged({ action, to }: ReshapePlan, cancel: boolean): string {
  if (action === 'follow') return `the cluster is already changing to ${describeShape(to)}`;
  if (cancel) return `no reshape is running; the cluster has ${describeShape(to)}`;
  return `nothing to do: the cluster already has ${describeShape(to)}`;
}
