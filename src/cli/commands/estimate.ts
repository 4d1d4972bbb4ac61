import { Args, Flags, type Interfaces } from '@oclif/core';
import { resolveConfig } from '../../node/config/config.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { codeFlags, compressionFlags, nodeOptions, shapeFlags } from '../flags/node-flags.js';
import { masterNameFlag, openRedis } from '../flags/redis-flags.js';
import { scratchOf, tempDirFlag } from '../flags/temp-dir-flag.js';
import { startProgress } from '../../admin/progress.js';
import { estimate, USUAL_SHAPES } from '../../transfer/estimate/estimate.js';
import { estimateLines } from '../tables/estimate-lines.js';
import { sampleFiles } from '../../transfer/estimate/file-sample.js';
import type { DataSample } from '../../transfer/estimate/sample.js';
import { sampleServer } from '../../transfer/estimate/server-sample.js';
import { isUrl } from '../../transfer/redis-source/address.js';
import { openRedisInput, sizeOf } from '../../transfer/restore/redis-files.js';

type EstimateFlags = Interfaces.InferredFlags<typeof Estimate.flags>;

export default class Estimate extends BaseCommand {
  static override summary = 'Estimate the memory that the data of a Redis would take in dcache';
  static override description =
    'Measures a sample in the real store, and compares several cluster shapes with a Redis that tolerates as many ' +
    'failures. --mode, --nodes, --k and --m choose one shape. It needs no cluster, and only reads from a server.';
  static override examples = [
    '<%= config.bin %> estimate dump.rdb',
    '<%= config.bin %> estimate redis://10.0.0.9:6379 --k 4 --m 2',
  ];
  static override args = {
    source: Args.string({
      description: 'a file as for `restore`, - for stdin, or an address as for `migrate`',
      required: true,
    }),
  };
  static override flags = {
    mode: shapeFlags.mode,
    nodes: shapeFlags.nodes,
    ...codeFlags,
    ...compressionFlags,
    'scan-all': Flags.boolean({ description: 'scan all keys of a server for their sizes, instead of up to a million' }),
    ...masterNameFlag,
    timeout: connectionFlags.timeout,
    ...tempDirFlag,
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(Estimate);
    const { mode, nodes, k, m } = flags;
    // The settings are those of a node, and are validated in the same way.
    const { founders, ecc, compression } = resolveConfig(await nodeOptions(flags), 1);
    const isChosen = [mode, nodes, k, m].some((flag) => flag !== undefined);
    const shapes = isChosen ? [{ nodes: founders.length, code: ecc && { k: ecc.k, m: ecc.m } }] : USUAL_SHAPES;
    const sample = await (isUrl(args.source) ? this.fromServer(args.source, flags) : this.fromFile(args.source, flags));
    const result = await estimate(sample, shapes, { ...compression, isOn: compression.isOn ?? true });
    for (const line of estimateLines(result, sample.leftOut)) this.log(line);
    return { ...result, ...sample.leftOut.toJSON() };
  }

  private async fromFile(path: string, flags: EstimateFlags): Promise<DataSample> {
    const input = await openRedisInput(path);
    const progress = await startProgress(sizeOf(input.files), !this.jsonEnabled());
    return sampleFiles(input, scratchOf(flags), progress).finally(() => progress.stop());
  }

  private async fromServer(url: string, flags: EstimateFlags): Promise<DataSample> {
    const redis = await openRedis(url, flags);
    const progress = await startProgress(redis.count(), !this.jsonEnabled());
    try {
      const sample = await sampleServer(redis, { scansAll: flags['scan-all'], progress });
      return { ...sample, notes: [...sample.notes, ...sample.unreadableEncodings] };
    } finally {
      progress.stop();
      redis.close();
    }
  }
}
