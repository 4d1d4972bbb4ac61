import { OmissionReport } from '../../base/omission-report.js';
import { allowFlag } from '../flags/allow-flag.js';
import { Args, Flags } from '@oclif/core';
import { formatBytes } from '../../base/amounts.js';
import { DcacheError } from '../../base/errors.js';
import { RDB_FORMATS } from '../../redis/rdb/write-rdb.js';
import { convertCapture } from '../../node/backup/convert-capture.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { OutputFile } from '../output/output-file.js';
import type { Progress } from '../../base/progress-bar.js';
import { progressFactory } from '../output/progress.js';
import { openCapture } from '../../transfer/backup/open-capture.js';

const CONSISTENCY_LABELS = {
  cluster: 'the whole cluster at one moment',
  partition: 'each partition at its own moment, with every transaction complete',
} as const;

export default class Backup extends BaseCommand {
  static override summary = 'Write a point-in-time backup of the cluster as an RDB file';
  static override description =
    'The file has all databases, data types, expiry times and functions. `dcache restore`, Redis 7 and Valkey load ' +
    'it. Clients continue meanwhile; in ecc mode, writes pause for some milliseconds. It needs the admin role, and ' +
    'temporary disk space of about the size of the data.';
  static override examples = [
    '<%= config.bin %> backup nightly.rdb',
    '<%= config.bin %> backup - | gzip > nightly.rdb.gz',
  ];
  static override args = {
    file: Args.string({
      description: 'the file, which is replaced only if the backup succeeds, or - for stdout',
      required: true,
    }),
  };
  static override flags = {
    ...connectionFlags,
    'rdb-format': Flags.option({
      description:
        'the oldest server that must load the file; Redis and Valkey read field TTLs only in their own format',
      env: 'DCACHE_RDB_FORMAT',
      options: RDB_FORMATS,
      default: 'redis7' as const,
    })(),
    'temp-dir': Flags.string({
      description: "the directory for temporary data; by default that of the file, or the system's for stdout",
      env: 'DCACHE_TEMP_DIR',
      helpValue: 'DIR',
    }),
    ...allowFlag,
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(Backup);
    const format = flags['rdb-format'];
    const file = new OutputFile(args.file === '-' ? '/dev/stdout' : args.file);
    try {
      if (file.isStdout && this.jsonEnabled())
        throw new DcacheError('INVALID_ARGUMENT', 'the backup and --json cannot share stdout; specify a file');
      if (file.isStdout && process.stdout.isTTY)
        throw new DcacheError('INVALID_ARGUMENT', 'a backup is binary; redirect stdout, or specify a file');
      const startBar = await progressFactory(!this.jsonEnabled());
      const omissions = new OmissionReport();
      let [bytes, keys] = [0, 0];
      let capture;
      let progress: Progress | undefined;
      try {
        capture = await openCapture(flags, {
          tempDir: flags['temp-dir'] ?? file.tempDir,
          onProgress: (done, total) =>
            (progress ??= startBar(total, 'bytes')).update(done, `step 1 of 2: ${formatBytes(done)} read`),
        });
        progress?.stop();
        progress = startBar(capture.keyCount, 'keys');
        for await (const chunk of convertCapture(capture, { format, omissions, onKeys: (count) => (keys += count) })) {
          file.write(chunk);
          bytes += chunk.length;
          progress.update(keys, `step 2 of 2: ${formatBytes(bytes)} written`);
        }
      } finally {
        progress?.stop();
        await capture?.close();
      }
      file.commit();

      const { moment, atMs, libraries, groupsWithLoss } = capture;
      const written = `${keys} ${keys === 1 ? 'key' : 'keys'} (${formatBytes(bytes)}) written`;
      const when = `${CONSISTENCY_LABELS[moment]}, ${new Date(atMs).toISOString()}`;
      if (file.isStdout) this.logToStderr(`${written}: ${when}`);
      else this.log(`${written} to ${args.file}: ${when}`);
      for (const line of omissions.lines()) this.logToStderr(line);
      if (groupsWithLoss.length > 0)
        this.logToStderr(`warning: groups that lost data before this backup: ${groupsWithLoss.join(', ')}`);
      const result = {
        file: args.file,
        format,
        keys,
        libraries: libraries.length,
        bytes,
        moment,
        atMs,
        ...omissions.toJSON(),
        groupsWithLoss,
      };
      omissions.check(flags.allow, true, result);
      return result;
    } finally {
      file.close();
    }
  }
}
