import { setTimeout as sleep } from 'node:timers/promises';
import { Args, Flags, type Interfaces } from '@oclif/core';
import { stringify } from 'yaml';
import { parseDuration } from '../../admin/connection.js';
import { invalid } from '../../base/errors.js';
import { NO_REQUESTS, type Rates } from '../../transfer/estimate/request-costs.js';
import { observeRates } from '../../transfer/estimate/server-rates.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { planFlags, planRequestOf } from '../flags/plan-flags.js';
import { masterNameFlag, openRedis } from '../flags/redis-flags.js';
import { scratchOf, tempDirFlag } from '../flags/temp-dir-flag.js';
import { startProgress } from '../../admin/progress.js';
import { estimate } from '../../transfer/estimate/estimate.js';
import { estimateLines } from '../tables/estimate-lines.js';
import { sampleFiles } from '../../transfer/estimate/file-sample.js';
import type { DataSample } from '../../transfer/estimate/sample.js';
import { sampleServer } from '../../transfer/estimate/server-sample.js';
import { isUrl } from '../../transfer/redis-source/address.js';
import { openRedisInput, sizeOf } from '../../transfer/restore/redis-files.js';

type EstimateFlags = Interfaces.InferredFlags<typeof Estimate.flags>;
type Source = DataSample & { readonly rates?: Rates | undefined };

const MAX_OBSERVE_MS = 86_400_000;

export default class Estimate extends BaseCommand {
  static override summary = 'Estimate the machines that the data and load of a Redis would need in dcache';
  static override description =
    'Measures a sample in the real store, and compares several cluster shapes with a Redis that tolerates as many ' +
    'failures. It plans the memory, cores, disk and settings of one, which --zones, --mode, --nodes, --k and --m choose. ' +
    'It needs no cluster, and only reads from a server.';
  static override examples = [
    '<%= config.bin %> estimate dump.rdb',
    '<%= config.bin %> estimate redis://10.0.0.9:6379 --k 4 --m 2',
    '<%= config.bin %> estimate dump.rdb --zones 3 --eviction lru --reads 20000 --writes 2000',
  ];
  static override args = {
    source: Args.string({
      description: 'a file as for `restore`, - for stdin, or an address as for `migrate`',
      required: true,
    }),
  };
  static override flags = {
    ...planFlags,
    observe: Flags.string({
      description: 'how long to measure the request rates of a server',
      default: '1s',
      helpValue: 'TIME',
    }),
    helm: Flags.boolean({ description: 'print the values for the Helm chart, and the estimate as comments' }),
    'scan-all': Flags.boolean({ description: 'scan all keys of a server for their sizes, instead of up to a million' }),
    ...masterNameFlag,
    timeout: connectionFlags.timeout,
    ...tempDirFlag,
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(Estimate);
    const { shapes, rules, ...options } = await planRequestOf(flags);
    const sample: Source = await (isUrl(args.source)
      ? this.fromServer(args.source, flags)
      : this.fromFile(args.source, flags));
    const result = await estimate(sample, shapes, rules, { ...options, rates: ratesOf(flags, sample.rates) });
    const text = estimateLines(result, sample.leftOut).join('\n');
    if (flags.helm) {
      const { problem, helmValues } = result.plan;
      if (problem !== null) throw invalid(`there are no Helm values for this cluster, because ${problem}`);
      // Helm reads YAML 1.1, in which `on` and `off` need quotes.
      this.log(`${text.replaceAll(/^/gm, '# ')}\n${stringify(helmValues, { version: '1.1' }).trimEnd()}`);
    } else this.log(text);
    return { ...result, ...sample.leftOut.toJSON() };
  }

  private async fromFile(path: string, flags: EstimateFlags): Promise<DataSample> {
    const input = await openRedisInput(path);
    const progress = await startProgress(sizeOf(input.files), !this.jsonEnabled());
    return sampleFiles(input, scratchOf(flags), progress).finally(() => progress.stop());
  }

  private async fromServer(url: string, flags: EstimateFlags): Promise<Source> {
    const observeMs = parseDuration('observe', flags.observe);
    if (observeMs < 1 || observeMs > MAX_OBSERVE_MS)
      throw invalid(`--observe is ${flags.observe}; it must be from 1ms to 1d`);
    const redis = await openRedis(url, flags);
    const progress = await startProgress(redis.count(), !this.jsonEnabled());
    try {
      const { rates, notes } =
        flags.reads !== undefined && flags.writes !== undefined
          ? { rates: undefined, notes: [] }
          : await observeRates(redis.primaries.connections, () => waitFor(observeMs));
      const sample = await sampleServer(redis, { scansAll: flags['scan-all'], progress });
      return { ...sample, rates, notes: [...sample.notes, ...sample.unreadableEncodings, ...notes] };
    } finally {
      progress.stop();
      redis.close();
    }
  }
}

/** A flag replaces the observed requests of its kind. */
function ratesOf({ reads, writes }: EstimateFlags, observed: Rates | undefined): Rates | undefined {
  if (reads === undefined && writes === undefined) return observed;
  return {
    ...(observed ?? NO_REQUESTS),
    ...(reads !== undefined && { reads, mgets: 0 }),
    ...(writes !== undefined && { writes, msets: 0 }),
  };
}

async function waitFor(ms: number): Promise<number> {
  const startMs = performance.now();
  await sleep(ms);
  return performance.now() - startMs;
}
