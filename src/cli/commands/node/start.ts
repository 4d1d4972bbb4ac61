import { EXIT_RESTART } from '../../../base/errors.js';
import { standardWriter } from '../../../platform/system/line-writer.js';
import { BaseCommand } from '../../base-command.js';
import { asFailure, exitCodeOf, reportServerFailure } from '../../failure.js';
import { nodeFlags, nodeOptions } from '../../flags/node-flags.js';
import { withConnectionFlags } from '../../hints/connection-hints.js';
import { jsonReporter, type NodeReporter } from '../../nodes/node-reporter.js';
import { runMachine } from '../../nodes/run-machine.js';
import { runNode } from '../../nodes/run-node.js';
import { withWorkerOptions } from '../../nodes/worker-channel.js';

export default class NodeStart extends BaseCommand {
  static override summary = 'Start a node and run it in the foreground';
  static override description =
    'Without --id the node takes the first free id and ports of the default local layout, so the same ' +
    'command in several terminals forms a cluster. Ctrl-C or SIGTERM stops it gracefully: it hands over its ' +
    'roles, completes the requests in flight, and exits with code 0.';
  static override examples = [
    '<%= config.bin %> node start',
    '<%= config.bin %> node start --mode raft --nodes 3',
    '<%= config.bin %> node start --id n3 --replace --listen 10.0.0.9:7101 --control-listen 10.0.0.9:7201 --peers n1=10.0.0.1:7201,n2=10.0.0.2:7201,n3=10.0.0.9:7201 --cluster-secret-file cluster-secret',
    '<%= config.bin %> node start --id n1 --listen 10.0.0.1:7101 --control-listen 10.0.0.1:7201 --peers n1=10.0.0.1:7201,n2=10.0.0.2:7201,n3=10.0.0.3:7201 --cluster-secret-file cluster-secret',
  ];
  static override flags = nodeFlags;

  private reporter: NodeReporter | undefined;

  async run(): Promise<void> {
    // Errors in the flags are reported in this format too.
    this.reporter = await jsonReporter({ logFormat: process.env['DCACHE_LOG_FORMAT'] });
    const { flags } = await this.parse(NodeStart);
    const options = withWorkerOptions(await nodeOptions(flags));
    this.reporter = await jsonReporter(options);
    // Standard output is reserved for the log.
    const print = (line: string): void => {
      const fullLine = withConnectionFlags(line);
      if (this.reporter !== undefined) this.reporter.print(fullLine);
      else if (!this.jsonEnabled()) standardWriter(2).write(`${fullLine}\n`);
    };
    const isSupervisor = (options.workers ?? 1) > 1 && options.worker === undefined;
    if (isSupervisor) process.exitCode = await runMachine(options, this.argv, print);
    else if ((await runNode(options, print)) === 'to-restart') process.exitCode = EXIT_RESTART;
    await this.reporter?.close();
  }

  protected override async catch(error: Error): Promise<never> {
    if (this.reporter === undefined || this.jsonEnabled()) return this.exit(reportServerFailure(error, this.argv));
    const failure = asFailure(error);
    this.reporter.reportFailure(failure);
    await this.reporter.close();
    return this.exit(exitCodeOf(failure));
  }
}
