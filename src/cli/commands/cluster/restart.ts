import { Flags } from '@oclif/core';
import { assertNever } from '../../../base/assert.js';
import { BaseCommand, connectionFlags, parseDuration } from '../../base-command.js';
import { dialerOf } from '../../flags/credentials.js';
import { progressMaker, SILENT, type Progress } from '../../output/progress.js';
import { reportSource } from '../../report-source.js';
import { restartOne, restartOrder, type RestartEvent } from '../../nodes/rolling-restart.js';
import { presentTime } from '../../../base/amounts.js';

/** Of the bar of one node. */
const PERCENT = 100;

export default class ClusterRestart extends BaseCommand {
  static override summary = 'Restart nodes one at a time, without an interruption for clients';
  static override description =
    'Without names all nodes, the leader last. Each is restarted only when all others have everything that they should, and the next only when it has as well; refused when the cluster could not do without it. Nodes of `dcache cluster start`, and those with --supervised, restart by themselves; of others it says what to do now, and waits. With --json one event a line.';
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
      description: 'how long to wait for each node to be back, like 90s or 10m',
      env: 'DCACHE_WAIT',
      default: '10m',
      helpValue: 'TIME',
    }),
  };

  private startBar: (total: number) => Progress = () => SILENT;
  /** Undefined while lines are written. */
  private bar: Progress | undefined;
  private showsBar = false;

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(ClusterRestart);
    const waitMs = parseDuration('wait', flags.wait);
    const source = reportSource(flags);
    const dialer = dialerOf(flags);
    const startedAtMs = performance.now();
    const restarted = restartOrder(await source.fetch(), argv.map(String));
    this.showsBar = process.stderr.isTTY && !this.jsonEnabled();
    this.startBar = await progressMaker(this.showsBar);
    try {
      for (const nodeId of restarted) {
        await restartOne(nodeId, {
          fetchReport: () => source.fetch(),
          dialer,
          waitMs,
          tell: (event) => this.tell(event),
        });
      }
    } finally {
      this.bar?.stop();
    }
    const elapsedMs = Math.round(performance.now() - startedAtMs);
    this.log(`restarted ${restarted.join(', ')} in ${presentTime(elapsedMs)}`);
    return { event: 'done', restarted, elapsedMs };
  }

  /** One event a line, the last one as well. */
  protected override logJson(json: unknown): void {
    process.stdout.write(`${JSON.stringify(json)}\n`);
  }

  private tell(event: RestartEvent): void {
    if (this.jsonEnabled()) return this.logJson(event);
    const text = describe(event);
    const isLine = event.event === 'back' || event.event === 'restart-it-now';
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

/** Where a node is on its way, by how long the parts of it take. */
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
      return `${node}: waiting, ${event.reason}`;
    case 'restarting':
      return `${node}: leaves`;
    case 'restart-it-now':
      return `${node}: nobody would start it again, so restart it now:\n    ${event.commands.join('\n    ')}`;
    case 'left':
      return `${node}: has left after ${event.elapsedMs} ms, starts`;
    case 'returning':
      return `${node}: is up, ${event.done} of ${event.total} steps back in sync`;
    case 'back':
      return `${node}: is back, after ${(event.elapsedMs / 1000).toFixed(1)} s`;
    default:
      return assertNever(event, 'restart event');
  }
}
