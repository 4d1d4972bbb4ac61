import { Flags } from '@oclif/core';
import { collectBugReport } from '../../../admin/bug-report.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { checkOutput, replaceFiles } from '../../output/output-file.js';

export default class ClusterBugReport extends BaseCommand {
  static override summary = 'Collect what a bug report needs, without keys, values or secrets';
  static override description =
    'Prints one JSON document with the status of the cluster, and the versions, settings, metrics and stacks of ' +
    'internal errors of all reachable nodes. It has the names, addresses and file paths of the nodes. A node forgets ' +
    'its errors when it restarts, so collect the report first.';
  static override examples = ['<%= config.bin %> cluster bug-report --output report.json'];
  static override flags = {
    ...connectionFlags,
    output: Flags.string({ char: 'o', description: 'write the report to this file', helpValue: 'FILE' }),
  };

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterBugReport);
    const { output } = flags;
    if (output !== undefined) checkOutput(output);
    const collected = await collectBugReport(flags);
    const report = { createdAt: new Date().toISOString(), cliVersion: this.config.version, ...collected };
    const text = JSON.stringify(report, null, 2);
    for (const { nodeId, problem } of report.nodes)
      if (problem !== undefined) this.logToStderr(`the report lacks the details of ${nodeId}: ${problem}`);
    if (output !== undefined) replaceFiles({ path: output, content: `${text}\n` });
    this.log(output === undefined ? text : `wrote ${output}`);
    return report;
  }
}
