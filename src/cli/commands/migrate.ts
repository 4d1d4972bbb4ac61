import { tmpdir } from 'node:os';
import { Flags, type Interfaces } from '@oclif/core';
import { asDcacheError, DcacheError, EXIT_NEGATIVE } from '../../base/errors.js';
import { counted, OmissionReport } from '../../base/omission-report.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { allowFlag } from '../flags/allow-flag.js';
import { masterNameFlag, openRedis } from '../flags/redis-flags.js';
import { scratchOf } from '../flags/temp-dir-flag.js';
import type { Progress } from '../../base/progress-bar.js';
import { startProgress } from '../output/progress.js';
import { fetchReport } from '../../admin/report-source.js';
import { openCapture } from '../../transfer/backup/open-capture.js';
import { checkLines, DEFAULT_DESTINATION, destinationOf, SourceCheck } from '../../transfer/migrate/check.js';
import { copyFromRedis } from '../../transfer/migrate/from-redis.js';
import { Target } from '../../transfer/migrate/target.js';
import { clearRedis, copyToRedis } from '../../transfer/migrate/to-redis.js';
import { verdictLines, Verifier } from '../../transfer/migrate/verify.js';
import { isUrl, REDIS_ADDRESS_FORM } from '../../transfer/redis-source/address.js';
import type { RedisSource } from '../../transfer/redis-source/redis-source.js';
import { watchEvictions } from '../../transfer/restore/evictions.js';
import { MigrationView } from '../output/migration-view.js';
import { terminalHost } from '../output/terminal-host.js';

type MigrateFlags = Interfaces.InferredFlags<typeof Migrate.flags>;

export default class Migrate extends BaseCommand {
  static override summary = 'Copy a running Redis or Valkey into the cluster, or the cluster into one';
  static override description =
    `The address is ${REDIS_ADDRESS_FORM}, of a server, a Sentinel or any node of a Redis Cluster. The password can ` +
    'also be in REDISCLI_AUTH, and a different one for Sentinels in DCACHE_SENTINEL_PASSWORD. With a database ' +
    'number, only that database is copied, to or from database 0 of dcache.\n\n--from attaches as a replica and ' +
    'loads a snapshot, or scans the keys where PSYNC is denied. With --follow it then applies all further writes. ' +
    'To cut over, stop the writers, press Ctrl-C, and switch the clients when it has exited with 0.\n\n--to copies ' +
    'the cluster as of one moment.\n\nWhatever is left out or changed is counted and named, and the exit code is ' +
    'then 6 unless --allow names its kind. --check and --verify copy nothing, and exit with 1 if they find a problem.';
  static override examples = [
    '<%= config.bin %> migrate --from redis://10.0.0.9:6379 --check',
    '<%= config.bin %> migrate --from redis://10.0.0.9:6379 --follow',
    '<%= config.bin %> migrate --from redis://10.0.0.9:6379 --verify',
    '<%= config.bin %> migrate --to redis://10.0.0.9:6379 --replace',
  ];
  static override flags = {
    from: Flags.string({ description: 'the Redis to copy from', helpValue: 'URL' }),
    to: Flags.string({ description: 'the Redis to copy to', helpValue: 'URL' }),
    follow: Flags.boolean({ description: "apply the source's writes until Ctrl-C, and show the lag" }),
    check: Flags.boolean({
      description: 'report what would not work, and how much memory dcache needs',
      exclusive: ['follow', 'verify', 'merge', 'replace'],
    }),
    verify: Flags.boolean({ description: 'compare all keys of both sides', exclusive: ['follow', 'merge', 'replace'] }),
    merge: Flags.boolean({
      description: "keep the destination's keys, except those of the same name",
      exclusive: ['replace'],
    }),
    replace: Flags.boolean({ description: "delete the destination's keys first" }),
    ...masterNameFlag,
    'temp-dir': Flags.string({
      description: 'directory for the data in transit',
      env: 'DCACHE_TEMP_DIR',
      helpValue: 'DIR',
    }),
    ...allowFlag,
    ...connectionFlags,
  };

  async run(): Promise<object> {
    const { flags } = await this.parse(Migrate);
    const redis = await openRedis(urlOf(flags), flags);
    try {
      if (flags.check) return await this.check(redis, flags);
      if ((await fetchReport(flags)).clusterId === (await redis.dcacheCluster()))
        throw invalid('that address belongs to this cluster; name another cluster with --endpoints');
      if (flags.verify) return await this.verify(redis, flags);
      return await (flags.to === undefined ? this.copyIn(redis, flags) : this.copyOut(redis, flags));
    } finally {
      redis.close();
    }
  }

  private async check(redis: RedisSource, flags: MigrateFlags): Promise<object> {
    const destination = await fetchReport(flags).then(destinationOf, (error: unknown) => {
      if (asDcacheError(error).code !== 'UNREACHABLE') throw error;
      return DEFAULT_DESTINATION;
    });
    const result = await this.withProgress(redis.count(), (progress) =>
      new SourceCheck().run(redis, destination, progress),
    );
    for (const line of checkLines(result, destination)) this.log(line);
    if (result.problems.length > 0) process.exitCode = EXIT_NEGATIVE;
    return result;
  }

  private async verify(redis: RedisSource, flags: MigrateFlags): Promise<object> {
    const target = await Target.open(flags);
    try {
      const verdict = await this.withProgress(redis.count(), (progress) =>
        new Verifier(redis.primaries, target, progress, scratchOf(flags)).run(),
      );
      for (const line of verdictLines(verdict)) this.log(line);
      if (verdict.different > 0) process.exitCode = EXIT_NEGATIVE;
      return verdict;
    } finally {
      target.close();
    }
  }

  private async copyIn(redis: RedisSource, flags: MigrateFlags): Promise<object> {
    const reportEvictions = await watchEvictions(flags);
    const view = new MigrationView(redis.count());
    const { leftOut, ...result } = await copyFromRedis(redis, {
      connection: flags,
      mode: flags.replace ? 'replace' : flags.merge ? 'merge' : 'empty',
      allowed: flags.allow,
      follows: flags.follow,
      tempDir: flags['temp-dir'] ?? tmpdir(),
      host: terminalHost(true, (text) => view.note(text)),
      onStatus: (status, omissions) => view.show(status, omissions),
    }).finally(() => view.clear());
    await reportEvictions(leftOut);
    const followed = flags.follow ? `, and ${counted(result.writes, 'later write', 'later writes')} applied` : '';
    return this.finish(`${counted(result.loaded, 'key', 'keys')} copied${followed}`, result, leftOut, flags);
  }

  private async copyOut(redis: RedisSource, flags: MigrateFlags): Promise<object> {
    if (redis.count() !== 0 && !flags.merge && !flags.replace)
      throw invalid(
        'the destination has keys; pass --merge to overwrite only keys of the same name, or --replace to delete them first',
      );
    const capture = await this.withProgress(1, (progress) =>
      openCapture(flags, {
        tempDir: flags['temp-dir'] ?? tmpdir(),
        onProgress: (bytes, total) => progress.update(bytes / total, 'capturing'),
      }),
    );
    try {
      const { keyCount, moment } = capture;
      const omissions = new OmissionReport();
      if (flags.replace) await clearRedis(redis.primaries);
      const written = await this.withProgress(keyCount, (progress) =>
        copyToRedis(capture, redis.primaries, omissions, progress),
      );
      const scope = moment === 'cluster' ? 'the cluster' : 'each partition';
      return this.finish(
        `${counted(written, 'key', 'keys')} copied, with ${scope} as of one moment`,
        { written, moment },
        omissions,
        flags,
      );
    } finally {
      await capture.close();
    }
  }

  private finish(summary: string, result: object, omissions: OmissionReport, { allow, to }: MigrateFlags): object {
    this.log(summary);
    for (const line of omissions.lines()) this.logToStderr(line);
    omissions.check(allow, to !== undefined, result);
    return { ...result, ...omissions.toJSON() };
  }

  private async withProgress<Result>(
    total: number | undefined,
    work: (progress: Progress) => Promise<Result>,
  ): Promise<Result> {
    const progress = await startProgress(total, !this.jsonEnabled());
    return work(progress).finally(() => progress.stop());
  }
}

/** These checks are not left to oclif, whose messages would repeat a password. */
function urlOf({ from, to, follow, check, merge }: MigrateFlags): string {
  const url = from ?? to;
  if (url === undefined || (from !== undefined && to !== undefined))
    throw invalid('give either --from or --to, like --from redis://10.0.0.9:6379');
  if (!isUrl(url))
    throw invalid(`the address must be ${REDIS_ADDRESS_FORM}; dcache restore and dcache backup handle files`);
  if (to !== undefined && follow)
    throw invalid('--follow works only with --from; stop the writers before copying with --to');
  if (to !== undefined && check) throw invalid('--check examines a source, so it needs --from');
  if (follow && merge)
    throw invalid('--follow keeps an exact copy, and a resync or FLUSHALL would delete the keys that --merge keeps');
  return url;
}

const invalid = (message: string): DcacheError => new DcacheError('INVALID_ARGUMENT', message);
