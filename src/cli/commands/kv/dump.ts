import { Flags } from '@oclif/core';
import { withClient } from '../../../admin/with-client.js';
import { parseKeyArgument } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { OmissionReport } from '../../../base/omission-report.js';
import { countDatabases, scanDatabases } from '../../../client/databases.js';
import type { ItemOrHash } from '../../../client/hashes.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { allowFlag } from '../../flags/allow-flag.js';
import { DB_RANGE, patternHint, prefixArg } from '../../flags/kv-flags.js';
import { isStdoutClosed, writeStdout } from '../../output/output.js';
import { OutputFile } from '../../output/output-file.js';
import { startProgress } from '../../output/progress.js';
import { listLibraries } from '../../../transfer/backup/list-libraries.js';
import { writeJsonLine } from '../../../transfer/records/record.js';
import { dumpMarks, type Libraries } from '../../../transfer/records/trailer.js';

/** Buffered lines are written once they reach this many characters. */
const WRITE_CHARACTERS = 64 * 1024;
const RECORD_END = '}\n';

export default class KvDump extends BaseCommand {
  static override summary = 'Export keys and values as JSON lines';
  static override description =
    '`kv load` imports the output. Keys in the Redis databases 1 to 15 are included, with a `db` field, and so are ' +
    'function libraries, unless the dump is limited to a prefix or a database. The ' +
    'dump is not a point-in-time snapshot: a key that is written or deleted during the dump may or may not ' +
    'be included. `kv load` fails for a dump that is interrupted or lacks lines.';
  static override examples = [
    '<%= config.bin %> kv dump > all.jsonl',
    '<%= config.bin %> kv dump user: --output users.jsonl',
  ];
  static override args = prefixArg;
  static override flags = {
    ...connectionFlags,
    db: Flags.integer({ ...DB_RANGE, description: 'export only this Redis database' }),
    output: Flags.file({
      char: 'o',
      description: 'write to this file instead of stdout; it is replaced only if the dump succeeds',
      env: 'DCACHE_OUTPUT',
    }),
    ...allowFlag,
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvDump);
    if (this.jsonEnabled() && flags.output === undefined) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        'the lines are already JSON; with --json, specify a file with --output',
      );
    }
    const file = flags.output === undefined ? undefined : new OutputFile(flags.output);
    const omissions = new OmissionReport();
    const isWhole = (args.prefix ?? flags.db) === undefined;
    try {
      const dumped = await withClient(flags, async (client) => {
        const isCounted = isWhole && flags.output !== undefined;
        const total = isCounted ? (await countDatabases(client)).reduce((sum, count) => sum + count, 0) : undefined;
        const progress = await startProgress(total, !this.jsonEnabled());
        try {
          const prefix = Buffer.from(args.prefix === undefined ? '' : parseKeyArgument(args.prefix));
          return await dump(
            scanDatabases(client, prefix, flags.db),
            file,
            (count) => progress.update(count, `${count} keys`),
            isWhole ? () => listLibraries(flags, omissions) : undefined,
          );
        } finally {
          progress.stop();
        }
      });
      // Keys may begin like a URL, so only an empty result shows that the prefix was meant as a destination.
      if (dumped === 0 && /^(?:redis|valkey)s?:\/\//i.test(args.prefix ?? '')) {
        throw new DcacheError(
          'INVALID_ARGUMENT',
          'the argument is a key prefix, and no key has it; to export to a Redis, use dcache migrate --to',
        );
      }
      file?.commit();
      if (file?.isStdout === false) this.log(`${dumped} ${dumped === 1 ? 'key' : 'keys'} written to ${flags.output}`);
      const hint = patternHint(args.prefix);
      if (dumped === 0 && hint !== undefined) this.logToStderr(hint);
      for (const line of omissions.lines()) this.logToStderr(line);
      omissions.check(flags.allow, true, { dumped });
      return { dumped };
    } finally {
      file?.close();
    }
  }
}

/**
 * Writes the items as JSON lines. Stops early if stdout is closed, as with `| head`.
 * @returns The number of items written.
 */
export async function dump(
  items: AsyncIterable<ItemOrHash>,
  file: Pick<OutputFile, 'write'> | undefined,
  onProgress: (count: number) => void,
  readLibraries: () => Promise<Libraries> = () => Promise.resolve([]),
): Promise<number> {
  const write = (text: string): Promise<void> | void => (file === undefined ? writeStdout(text) : file.write(text));
  let count = 0;
  let lines = '';
  // An item is held back until it is known whether it is the last.
  let held: ItemOrHash | undefined;
  const heldLine = (isLast: boolean, libraries?: Libraries): string =>
    held === undefined ? '' : writeJsonLine(held, held.readAtMs ?? Date.now(), dumpMarks(count, isLast, libraries));
  for await (const item of items) {
    lines += heldLine(false);
    held = item;
    count++;
    if (lines.length < WRITE_CHARACTERS) continue;
    // The last record stays open, so that an interrupted dump is malformed (trailer.ts).
    await write(lines.slice(0, -RECORD_END.length));
    lines = RECORD_END;
    if (file === undefined && isStdoutClosed()) return count;
    onProgress(count);
  }
  const libraries = await readLibraries();
  if (count === 0 && libraries !== null && libraries.length > 0)
    lines = `${JSON.stringify(dumpMarks(0, true, libraries))}\n`;
  await write(lines + heldLine(true, libraries));
  return count;
}
