import { Flags } from '@oclif/core';
import { parseDuration, type Connection } from '../../../admin/connection.js';
import { formatDuration } from '../../../base/amounts.js';
import { EXIT_DATA, EXIT_OK, EXIT_UNAVAILABLE } from '../../../base/errors.js';
import { removedHolders } from '../../../core/cluster/redundancy.js';
import { callNode } from '../../../net/grpc/cluster-client.js';
import { handleInterrupt } from '../../../platform/system/stop-signals.js';
import type { ClusterReport } from '../../../service/reports/cluster-report.js';
import { describeExplanation } from '../../../service/reports/status/explanation.js';
import { describeEvent, type RecoveryEvent } from '../../../service/reports/status/recovery-events.js';
import { summary } from '../../../service/reports/status/sentences.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { NegativeAnswer } from '../../failure.js';
import { withConnectionFlags } from '../../hints/connection-hints.js';
import { joinCommand } from '../../hints/start-command.js';
import { acceptDataLoss, type AcceptLossDeps, confirmWithOperator } from '../../recover/accept-loss.js';
import { RecoveryScreen } from '../../recover/recovery-screen.js';
import type { RecoveryWatch, Verdict } from '../../recover/recovery-watch.js';
import { watchRecovery } from '../../recover/watch-recovery.js';
import { reportSource, type ReportSource } from '../../../admin/report-source.js';

const EXIT_CODES: Readonly<Record<Verdict, number>> = {
  whole: EXIT_OK,
  loss: EXIT_DATA,
  'not-whole': EXIT_UNAVAILABLE,
};

export default class ClusterRecover extends BaseCommand {
  static override summary = 'Watch a cluster recover full redundancy, or accept a data loss';
  static override description = [
    'Nodes that return resync automatically. This command shows the progress of each node, prints the ' +
      'command that starts a node that is down, and exits when all nodes, or the named ones, are in sync. ' +
      '--explain prints what is missing, what is being done about it, in which order and why, and exits. When ' +
      'more nodes have lost their data than the erasure code tolerates, an operator must decide: ' +
      '--accept-data-loss shows what can be kept, asks for confirmation, and continues without the rest. ' +
      '--roll-back instead returns lost partitions to the older state that an out-of-sync node still has, after ' +
      'showing its age. A node that is excluded as slow or flapping returns after its probation, or with --readmit.',
    'Exit code 0: fully redundant; 3: not within --wait (0s checks once); 6: data is lost, and the loss is ' +
      'not yet accepted or acknowledged. With --json it prints one event per line: "progress" of a node ' +
      '(stage, percent, groups or entries done and in total, and in ecc mode bytes), "start-it-now" with a ' +
      'command, "re-admitted", "suspect" with its cause, "exclusion-ended" or "not-suspect" for --readmit, ' +
      '"back", "lost", "unreachable", "explanation", and finally "result" with its ' +
      'verdict (whole, loss or not-whole), the missing nodes, and a summary.',
  ].join('\n\n');
  static override examples = [
    '<%= config.bin %> cluster recover',
    '<%= config.bin %> cluster recover n3 --wait 5m',
    '<%= config.bin %> cluster recover --explain',
    '<%= config.bin %> cluster recover --readmit n3',
    '<%= config.bin %> cluster recover --wait 0s --json',
    '<%= config.bin %> cluster recover --accept-data-loss',
    '<%= config.bin %> cluster recover --roll-back',
    '<%= config.bin %> cluster recover --acknowledge-loss',
  ];
  static override strict = false;
  static override usage = 'cluster recover [NODE...]';
  static override flags = {
    ...connectionFlags,
    wait: Flags.string({
      description: 'how long to watch, like 90s or 10m; 0s checks once',
      env: 'DCACHE_WAIT',
      default: '10m',
      helpValue: 'TIME',
    }),
    explain: Flags.boolean({
      description: 'explain what is missing, what is being done, in which order and why',
      env: 'DCACHE_EXPLAIN',
      exclusive: ['accept-data-loss', 'acknowledge-loss'],
    }),
    readmit: Flags.string({
      description: 'take back a node that is excluded as slow or flapping, and keep it for ten minutes',
      env: 'DCACHE_READMIT',
      helpValue: 'NODE',
      exclusive: ['explain', 'accept-data-loss', 'roll-back', 'acknowledge-loss'],
    }),
    'accept-data-loss': Flags.boolean({
      description: 'ecc mode: show what is lost, then continue with the remaining data',
      env: 'DCACHE_ACCEPT_DATA_LOSS',
      exclusive: ['acknowledge-loss'],
    }),
    'roll-back': Flags.boolean({
      description: 'ecc mode: show the age of older copies of lost partitions, then return to them',
      env: 'DCACHE_ROLL_BACK',
      exclusive: ['explain', 'accept-data-loss', 'acknowledge-loss'],
    }),
    'acknowledge-loss': Flags.boolean({
      description: 'ecc mode: acknowledge past data losses, so that status no longer shows them',
      env: 'DCACHE_ACKNOWLEDGE_LOSS',
    }),
    yes: Flags.boolean({ char: 'y', description: 'do not ask for confirmation', env: 'DCACHE_YES' }),
  };

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(ClusterRecover);
    if (flags['accept-data-loss']) return this.acceptDataLoss(flags);
    if (flags['roll-back']) return this.acceptDataLoss(flags, { waitMs: parseDuration('wait', flags.wait) });
    const source = reportSource(flags);
    if (flags['acknowledge-loss']) return this.acknowledge(flags, source);
    const requested = argv.map(String);
    const waitMs = flags.explain ? 0 : parseDuration('wait', flags.wait);
    const startedAtMs = performance.now();
    if (flags.readmit !== undefined) await this.endExclusion(flags, flags.readmit);
    if (!flags.explain) await this.readmitRemoved(flags, requested, await source.fetch());
    const watch = await this.watch(source, requested, waitMs, (event) => {
      // The verdict on a readmitted node reaches the status a second later.
      return flags.explain || (event.event === 'suspect' && event.node === flags.readmit);
    });
    const { verdict, last } = watch;
    process.exitCode = EXIT_CODES[verdict];
    if (flags.explain) {
      const explained = watch.explain();
      const explanation = { ...explained, toDo: explained.toDo.map((sentence) => withConnectionFlags(sentence)) };
      this.log(describeExplanation(explanation));
      return { event: 'explanation', verdict, ...explanation };
    }
    const sentence = last === undefined ? 'no node is reachable' : summary(last);
    const elapsedMs = Math.round(performance.now() - startedAtMs);
    this.printNotice(`${sentence}\n${formatVerdict(watch, elapsedMs)}`);
    const missing = watch.missing.map(({ nodeId }) => nodeId);
    return { event: 'result', verdict, missing, summary: sentence, elapsedMs };
  }

  /** Writes one event per line, including the final result. */
  protected override logJson(json: unknown): void {
    process.stdout.write(`${JSON.stringify(json)}\n`);
  }

  private async watch(
    source: ReportSource,
    asked: readonly string[],
    waitMs: number,
    isHidden: (event: RecoveryEvent) => boolean,
  ): Promise<RecoveryWatch> {
    const stopped = new AbortController();
    const screen = await RecoveryScreen.open((line) => this.printNotice(line), !this.jsonEnabled() && waitMs > 0);
    const stopHandling = handleInterrupt(() => stopped.abort());
    try {
      return await watchRecovery({
        fetchReport: () => source.fetch(),
        onEvent: (event) => {
          if (isHidden(event)) return;
          if (this.jsonEnabled()) this.logJson(event);
          else screen.show(event, performance.now());
        },
        asked,
        waitMs,
        signal: stopped.signal,
      });
    } finally {
      stopHandling();
      screen.close();
    }
  }

  private async acknowledge(flags: Connection, source: ReportSource): Promise<object> {
    await callCluster(flags, (address, ...rest) => callNode(address, 'acknowledgeLoss', {}, ...rest));
    const report = await source.fetch();
    this.printNotice(summary(report));
    return report;
  }

  /** Readmits nodes that were permanently removed and whose shard positions no other node has taken. */
  private async readmitRemoved(flags: Connection, requested: readonly string[], report: ClusterReport): Promise<void> {
    for (const node of removedHolders(report).filter((nodeId) => requested.includes(nodeId))) {
      await callCluster(flags, (address, timeoutMs, dialer) =>
        callNode(address, 'addNode', { nodeId: node }, timeoutMs, dialer),
      );
      this.printEvent({ event: 're-admitted', node, command: joinCommand(node, report) });
    }
  }

  private async endExclusion(flags: Connection, node: string): Promise<void> {
    const { readmitted } = await callCluster(flags, (address, ...rest) =>
      callNode(address, 'readmitNode', { nodeId: node }, ...rest),
    );
    this.printEvent({ event: readmitted ? 'exclusion-ended' : 'not-suspect', node });
  }

  private printEvent(event: RecoveryEvent): void {
    if (this.jsonEnabled()) this.logJson(event);
    else this.printNotice(describeEvent(event));
  }

  private async acceptDataLoss(
    flags: Connection & { readonly yes: boolean },
    rollBack?: AcceptLossDeps['rollBack'],
  ): Promise<object> {
    const result = await acceptDataLoss({
      flags,
      print: (text) => this.printNotice(text),
      confirm: this.jsonEnabled() ? undefined : confirmWithOperator(),
      isConfirmed: flags.yes,
      rollBack,
    });
    if (result.losses.length > 0 && !result.accepted) throw new NegativeAnswer('no data was discarded');
    return result;
  }
}

function formatVerdict({ verdict, missing }: RecoveryWatch, elapsedMs: number): string {
  const names = missing.map(({ nodeId }) => nodeId).join(', ');
  switch (verdict) {
    case 'whole':
      return 'the cluster is fully redundant';
    case 'loss':
      return 'data is lost: see `dcache cluster recover --explain`';
    case 'not-whole':
      return (
        `${names === '' ? 'not fully redundant' : `still missing: ${names}`} (after ${formatDuration(elapsedMs)}); ` +
        'see `dcache cluster recover --explain`'
      );
  }
}
