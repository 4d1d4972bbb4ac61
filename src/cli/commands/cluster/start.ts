import { Flags } from '@oclif/core';
import { EXIT_DATA } from '../../../base/errors.js';
import { defaultClusterDir } from '../../../core/cluster/default-layout.js';
import { basePortOf } from '../../../node/config/config.js';
import { resolveDataDir } from '../../../node/config/data-dir.js';
import { standardWriter } from '../../../platform/system/line-writer.js';
import { BaseCommand } from '../../base-command.js';
import { reportServerFailure } from '../../failure.js';
import { shapeFlags, sharedNodeArguments, sharedNodeFlags } from '../../flags/node-flags.js';
import { runLocalCluster } from '../../nodes/local-cluster.js';

export default class ClusterStart extends BaseCommand {
  static override summary = 'Start a local cluster and run it in the foreground';
  static override description =
    'Starts one child process per node, which logs to a file in its data directory. Ctrl-C stops all nodes ' +
    'together; the exit code is 6 if a node failed to write its values. A second cluster on the same machine ' +
    'needs another --base-port, which all commands accept, and gets its own data directory.';
  static override examples = [
    '<%= config.bin %> cluster start',
    '<%= config.bin %> cluster start --mode ecc --k 4 --m 2',
    '<%= config.bin %> cluster start --mode raft --nodes 3',
    '<%= config.bin %> cluster start --base-port 8100',
    '<%= config.bin %> cluster start --max-memory 256mb --eviction allkeys-lru',
  ];
  static override flags = {
    ...shapeFlags,
    ...sharedNodeFlags,
    'data-dir': Flags.string({
      description: "parent directory of the nodes' data directories",
      env: 'DCACHE_DATA_DIR',
      default: '.dcache',
    }),
    'log-level': Flags.string({
      description: 'debug, info, warn, error or fatal',
      env: 'DCACHE_LOG_LEVEL',
      default: 'info',
    }),
  };

  async run(): Promise<void> {
    const { flags, metadata } = await this.parse(ClusterStart);
    const basePort = basePortOf({ basePort: flags['base-port'] });
    const isDefaultDir = metadata.flags['data-dir']?.setFromDefault === true;
    const unwritten = await runLocalCluster({
      mode: flags.mode,
      nodes: flags.nodes,
      k: flags.k,
      m: flags.m,
      basePort,
      dataDir: isDefaultDir ? defaultClusterDir(basePort) : resolveDataDir(flags['data-dir']),
      logLevel: flags['log-level'],
      nodeArguments: sharedNodeArguments(flags),
      secretFile: 'cluster-secret-file' in flags ? String(flags['cluster-secret-file']) : undefined,
      print: (line) => {
        if (!this.jsonEnabled()) standardWriter(1).write(`${line}\n`);
      },
    });
    if (unwritten === undefined) return;
    standardWriter(2).write(`error: ${unwritten}\n`);
    process.exitCode = EXIT_DATA;
  }

  protected override catch(error: Error): Promise<never> {
    return this.exit(reportServerFailure(error, this.argv));
  }
}
