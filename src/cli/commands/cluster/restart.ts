import { Flags } from '@oclif/core';
import { parseDuration } from '../../../admin/connection.js';
import { dialerOf } from '../../../admin/credentials.js';
import { assertNever } from '../../../base/assert.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { withConnectionFlags } from '../../hints/connection-hints.js';
import { SILENT, type Progress } from '../../../base/progress-bar.js';
import { progressFactory } from '../../output/progress.js';
import { reportSource } from '../../../admin/report-source.js';
import { defaultWaitMs, restartOne, restartOrder, type RestartEvent } from '../../nodes/rolling-restart.js';
import { formatDuration } from '../../../base/amounts.js';

/** The total of one node's progress bar. */
const PERCENT = 100;

export default class ClusterRestart extends BaseCommand {
  static override summary = 'Do a rolling restart, without downtime for clients';
  static override description =
    'Without arguments it restarts all nodes, the leader last. A node is restarted only when all others are ' +
    'in sync, and the next one only when it has caught up; the command fails if the cluster could not serve ' +
    'without the node. Nodes of `dcache cluster start`, and nodes with --supervised, restart automatically; ' +
    'for other nodes the command prints instructions and waits. The workers of a machine restart together. ' +
    'With --json it prints one event per line.';
  static override examples = [
    '<%= config.bin %> cluster restart',
    '<%= config.bin %> cluster restart n3',
    '<%= config.bin %> cluster restart --json',
  ];
  static override strict = false;
  static override usage = 'cluster restart [NODE...]';
  static override flags = {
    ...connectionFlags,
    wait: Flags.string({
      description:
        'how long to wait for each node to be back, like 90s or 10m; by default 10m plus 96s per GiB on the largest machine',
      env: 'DCACHE_WAIT',
      helpValue: 'TIME',
    }),
  };

  private startBar: (total: number) => Progress = () => SILENT;
  /** Undefined while output is written as plain lines. */
  private bar: Progress | undefined;
  private showsBar = false;

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(ClusterRestart);
    const givenWaitMs = flags.wait === undefined ? undefined : parseDuration('wait', flags.wait);
    const source = reportSource(flags);
    const dialer = dialerOf(flags);
    const startedAtMs = performance.now();
    const report = await source.fetch();
    const waitMs = givenWaitMs ?? defaultWaitMs(report);
    const restarted = restartOrder(report, argv.map(String));
    this.showsBar = process.stderr.isTTY && !this.jsonEnabled();
    this.startBar = await progressFactory(this.showsBar);
    try {
      for (const nodeId of restarted) {
        await restartOne(nodeId, {
          fetchReport: () => source.fetch(),
          dialer,
          waitMs,
          onEvent: (event) => this.onEvent(event),
        });
      }
    } finally {
      this.bar?.stop();
    }
    const elapsedMs = Math.round(performance.now() - startedAtMs);
    this.log(`restarted ${restarted.join(', ')} in ${formatDuration(elapsedMs)}`);
    return { event: 'done', restarted, elapsedMs };
  }

  /** Writes one event per line, including the final result. */
  protected override logJson(json: unknown): void {
    process.stdout.write(`${JSON.stringify(json)}\n`);
  }

  private onEvent(event: RestartEvent): void {
    if (this.jsonEnabled()) return this.logJson(event);
    const text = describe(event);
    const isLine = ['waiting', 'restart-it-now', 'back'].includes(event.event);
    if (this.showsBar && !isLine) {
      this.bar ??= this.startBar(PERCENT);
      this.bar.update(percentOf(event), text);
      return;
    }
    this.bar?.stop();
    this.bar = undefined;
    this.log(text);
  }
}

/** Returns the progress of a node's restart, with each stage weighted by its duration. */
function percentOf(event: RestartEvent): number {
  switch (event.event) {
    case 'waiting':
      return 0;
    case 'restarting':
    case 'restart-it-now':
      return 5;
    case 'left':
      return 20;
    case 'returning':
      return 40 + (60 * event.done) / event.total;
    case 'back':
      return PERCENT;
    default:
      return assertNever(event, 'restart event');
  }
}

function describe(event: RestartEvent): string {
  const { node } = event;
  switch (event.event) {
    case 'waiting':
      return `${node}: waiting, ${withConnectionFlags(event.reason)}`;
    case 'restarting':
      return `${node}: leaves`;
    case 'restart-it-now':
      return `${node}: it has no supervisor, so restart it now:\n    ${event.commands.join('\n    ')}`;
    case 'left':
      return `${node}: stopped after ${event.elapsedMs} ms, starting`;
    case 'returning':
      return `${node}: up, ${event.done} of ${event.total} resync steps done`;
    case 'back':
      return `${node}: back in sync after ${(event.elapsedMs / 1000).toFixed(1)} s`;
    default:
      return assertNever(event, 'restart event');
  }
}
