import { Args, Flags } from '@oclif/core';
import { DcacheError } from '../../base/errors.js';
import { counted, OmissionReport } from '../../base/omission-report.js';
import { whileStreaming } from '../../platform/system/heap-limits.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { allowFlag } from '../flags/allow-flag.js';
import { scratchOf, tempDirFlag } from '../flags/temp-dir-flag.js';
import { isUrl } from '../../transfer/redis-source/address.js';
import { watchEvictions } from '../../transfer/restore/evictions.js';
import { openRedisInput } from '../../transfer/restore/redis-files.js';
import { restoreFiles } from '../../transfer/restore/restore-files.js';
import { inputSourceOf, terminalHost } from '../output/terminal-host.js';

export default class Restore extends BaseCommand {
  static override summary = 'Restore a backup, or an RDB or AOF file of Redis';
  static override description =
    'Loads all databases, expiry times and function libraries. A truncated or damaged file is refused before ' +
    'anything is written; stdin and pipes are checked while they are loaded. A cluster that has keys needs ' +
    '--merge or --replace. Whatever is left out or changed is counted and named, and the exit code is then 6 ' +
    'unless --allow names its kind.';
  static override examples = [
    '<%= config.bin %> restore dump.rdb',
    '<%= config.bin %> restore /var/lib/redis/appendonlydir --replace',
    '<%= config.bin %> restore nightly.rdb.gz --merge',
  ];
  static override args = {
    file: Args.string({
      description: 'an RDB or AOF file, which may be gzipped, an AOF directory or manifest, or - for stdin',
      required: true,
    }),
  };
  static override flags = {
    ...connectionFlags,
    merge: Flags.boolean({
      description: "keep the cluster's keys, except those that the file names",
      exclusive: ['replace'],
    }),
    replace: Flags.boolean({ description: 'delete all keys in all databases first' }),
    ...tempDirFlag,
    ...allowFlag,
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(Restore);
    if (isUrl(args.file))
      throw new DcacheError(
        'INVALID_ARGUMENT',
        'restore reads a file or stdin; dcache migrate --from copies a running Redis',
      );
    const input = await openRedisInput(inputSourceOf(args.file));
    const startedAtMs = performance.now();
    const leftOut = new OmissionReport();
    const mode = flags.replace ? 'replace' : flags.merge ? 'merge' : 'empty';
    const reportEvictions = await watchEvictions(flags);
    const restored = await whileStreaming(() =>
      restoreFiles(input, {
        connection: flags,
        mode,
        leftOut,
        allowed: flags.allow,
        host: terminalHost(!this.jsonEnabled()),
        scratch: scratchOf(flags),
      }),
    );
    await reportEvictions(leftOut);
    const { loaded, expired, commands } = restored;
    const seconds = (performance.now() - startedAtMs) / 1000;
    const replayed = commands === 0 ? '' : ` and ${counted(commands, 'command', 'commands')} replayed`;
    this.log(`${counted(loaded, 'key', 'keys')} restored${replayed} in ${seconds.toFixed(1)} s`);
    if (expired > 0) this.logToStderr(`${counted(expired, 'key has', 'keys have')} expired since the backup: skipped`);
    for (const line of leftOut.lines()) this.logToStderr(line);
    const result = { ...restored, seconds, ...leftOut.toJSON() };
    leftOut.check(flags.allow, false, result);
    return result;
  }
}
