import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Args, Flags, type Interfaces } from '@oclif/core';
import { stringify } from 'yaml';
import { parseBytes } from '../../base/amounts.js';
import { parseDuration } from '../../admin/connection.js';
import { invalid } from '../../base/errors.js';
import { quoted } from '../../base/shell-words.js';
import { describedSample, scaledSample, USUAL_KEY_BYTES } from '../../transfer/estimate/described-sample.js';
import { type ObservedRates, observeRates, withGivenRates } from '../../transfer/estimate/server-rates.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { planFlags, type PlanRequest, planRequestOf } from '../flags/plan-flags.js';
import { masterNameFlag, openRedis } from '../flags/redis-flags.js';
import { scratchOf, tempDirFlag } from '../flags/temp-dir-flag.js';
import { startProgress } from '../output/progress.js';
import { estimate } from '../../transfer/estimate/estimate.js';
import { estimateLines } from '../tables/estimate-lines.js';
import { sampleFiles } from '../../transfer/estimate/file-sample.js';
import type { DataSample } from '../../transfer/estimate/sample.js';
import { sampleServer } from '../../transfer/estimate/server-sample.js';
import { isUrl } from '../../transfer/redis-source/address.js';
import { type Input, openRedisInput, sizeOf } from '../../transfer/restore/redis-files.js';
import { inputSourceOf } from '../output/terminal-host.js';

type EstimateFlags = Interfaces.InferredFlags<typeof Estimate.flags>;
type Source = DataSample & { readonly observed?: ObservedRates };

const MAX_OBSERVE_MS = 86_400_000;
/** The minimum of `founders` in deploy/helm/values.schema.json. */
const MIN_HELM_MACHINES = 3;
const UNOBSERVED: ObservedRates = { rates: undefined, notes: [] };

export default class Estimate extends BaseCommand {
  static override summary = 'Plan a cluster for your data and load, and compare its monthly bill with that of Valkey';
  static override description =
    'Measures a sample in the real store, and plans the memory, cores, disk and settings of a cluster, whose shape ' +
    '--zones, --mode, --nodes, --k and --m choose. It prices memory, cores, disks and traffic between zones, also for Valkey ' +
    'with up to two replicas, and with reads from them. It needs no cluster, and only reads from a server.';
  static override examples = [
    '<%= config.bin %> estimate --data-size 200gb --value-size 300 --reads 50k --writes 2k --zones 3',
    '<%= config.bin %> estimate redis://10.0.0.9:6379 --zones 3 --traffic-price 0',
    '<%= config.bin %> estimate redis://10.0.0.9:6379 --zones 3 --valkey-reads replica --near-hit-ratio 80%',
    '<%= config.bin %> estimate shard1.rdb shard2.rdb shard3.rdb --eviction lru --reads 20k --writes 2k',
    '<%= config.bin %> estimate sample.rdb --data-size 1tb --k 4 --m 2',
  ];
  static override strict = false;
  static override args = {
    source: Args.string({
      description: 'files as for `restore`, which count as one cluster, - for stdin, or an address as for `migrate`',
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
    const { argv, flags } = await this.parse(Estimate);
    const request = await planRequestOf(flags);
    const { shapes, rules, given, ...options } = request;
    if (flags.helm && (options.planned?.nodes ?? 0) < MIN_HELM_MACHINES)
      throw invalid(`the Helm chart needs at least ${MIN_HELM_MACHINES} machines; raise --nodes, or leave out --helm`);
    const sample = await this.sampleOf(argv.map(String), flags, request);
    const { rates, notes } = withGivenRates(given, sample.observed ?? UNOBSERVED);
    const result = estimate({ ...sample, notes: [...sample.notes, ...notes] }, shapes, rules, {
      ...options,
      rates,
    });
    const text = estimateLines(result, sample.leftOut).join('\n');
    if (flags.helm) {
      const { problem, helmValues } = result.plan;
      if (problem !== null) throw invalid(`there are no Helm values for this cluster, because ${problem}`);
      // Helm reads YAML 1.1, in which `on` and `off` need quotes.
      this.log(`${text.replaceAll(/^/gm, '# ')}\n${stringify(helmValues, { version: '1.1' }).trimEnd()}`);
    } else this.log(text);
    return { ...result, ...sample.leftOut.toJSON() };
  }

  private async sampleOf(sources: readonly string[], flags: EstimateFlags, request: PlanRequest): Promise<Source> {
    const { dataBytes, keyBytes } = request.given;
    const { valueBytes } = request;
    const [first] = sources;
    if (first === undefined) {
      if (dataBytes === undefined || valueBytes === undefined)
        throw invalid('give an RDB file, a Redis address, or both sizes, like --data-size 200gb --value-size 300');
      return describedSample({ dataBytes, valueBytes, keyBytes: keyBytes ?? USUAL_KEY_BYTES });
    }
    if (keyBytes !== undefined) throw invalid('the source has its own keys, so leave out --key-size');
    if (sources.length > 1 && sources.some(isUrl))
      throw invalid('give either files or one address; any node of a Redis Cluster stands for all of them');
    const sample: Source = await (isUrl(first) ? this.fromServer(first, flags) : this.fromFiles(sources, flags));
    return dataBytes === undefined ? sample : { ...sample, ...scaledSample(sample, dataBytes) };
  }

  private async fromFiles(paths: readonly string[], flags: EstimateFlags): Promise<DataSample> {
    const inputs: Input[] = [];
    for (const [i, path] of paths.entries()) {
      if (parseBytes(path) !== undefined && !existsSync(path))
        throw invalid(
          `there is no file ${path}; to plan for that much data, give --data-size ${quoted(path)} and --value-size`,
        );
      if (paths.slice(0, i).some((other) => resolve(other) === resolve(path))) throw invalid(`${path} is given twice`);
      inputs.push(await openRedisInput(inputSourceOf(path)));
    }
    const progress = await startProgress(sizeOf(inputs.flatMap(({ files }) => files)), !this.jsonEnabled());
    return sampleFiles(inputs, scratchOf(flags), progress).finally(() => progress.stop());
  }

  private async fromServer(url: string, flags: EstimateFlags): Promise<Source> {
    const observeMs = parseDuration('observe', flags.observe);
    if (observeMs < 1 || observeMs > MAX_OBSERVE_MS)
      throw invalid(`--observe is ${flags.observe}; it must be from 1ms to 1d`);
    const redis = await openRedis(url, flags);
    const progress = await startProgress(redis.count(), !this.jsonEnabled());
    try {
      const observed =
        flags.reads !== undefined && flags.writes !== undefined
          ? UNOBSERVED
          : await observeRates(redis.primaries.connections, () => waitFor(observeMs));
      const sample = await sampleServer(redis, { scansAll: flags['scan-all'], progress });
      return { ...sample, observed, notes: [...sample.notes, ...sample.unreadableEncodings] };
    } finally {
      progress.stop();
      redis.close();
    }
  }
}

async function waitFor(ms: number): Promise<number> {
  const startMs = performance.now();
  await sleep(ms);
  return performance.now() - startMs;
}
