import { Flags } from '@oclif/core';
import { formatKey, formatLine, parseKeyArgument } from '../../../base/bytes.js';
import { scanWithHashes, type ItemOrHash } from '../../../client/hashes.js';
import { keyIn, markOf } from '../../../protocol/databases.js';
import { BaseCommand } from '../../base-command.js';
import { databaseFlags, patternHint, prefixArg, withDatabase } from '../../flags/kv-flags.js';
import { isStdoutClosed } from '../../output/output.js';
import { formatCollection, TRANSFER_TYPES } from '../../../transfer/types/table.js';

export default class KvScan extends BaseCommand {
  static override summary = 'List keys, with --values also their values';
  static override description =
    'Prints one line per key, in no particular order; --values adds a tab and the value. Keys and values ' +
    'with line breaks, tabs or binary data are shown as base64, and hashes as JSON; other commands accept ' +
    'keys in this form. For machine-readable output, use `kv dump`.';
  static override examples = [
    '<%= config.bin %> kv scan',
    '<%= config.bin %> kv scan user: --values',
    '<%= config.bin %> kv scan user: --limit 10 --json',
  ];
  static override args = prefixArg;
  static override flags = {
    ...databaseFlags,
    values: Flags.boolean({ description: 'show the values too', env: 'DCACHE_VALUES' }),
    limit: Flags.integer({ description: 'stop after this many keys', env: 'DCACHE_LIMIT', min: 1 }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvScan);
    const { values, limit = Infinity } = flags;
    const options = { prefix: args.prefix && parseKeyArgument(args.prefix), keyType: 'bytes' } as const;
    const shown: object[] = [];
    const show = (key: Buffer, { value, fields, of, as }: Partial<ItemOrHash> = {}): boolean => {
      const hash = fields && formatCollection(fields, of);
      const line = hash === undefined ? value && formatLine(value) : JSON.stringify(Object.values(hash)[0]);
      this.log(line === undefined ? formatLine(key) : `${formatLine(key)}\t${line}`);
      if (this.jsonEnabled())
        shown.push({ ...formatKey(key), ...(hash ?? (value && TRANSFER_TYPES[as ?? 'string'].format(value))) });
      return ++count < limit && !isStdoutClosed();
    };
    let count = 0;
    await withDatabase(flags, async (client) => {
      if (values) {
        const prefix = keyIn(flags.db, Buffer.from(options.prefix ?? ''));
        for await (const item of scanWithHashes(client, { prefix }))
          if (!show(item.key.subarray(markOf(flags.db).length), item)) return;
      }
      if (!values) for await (const key of client.keys(options)) if (!show(key)) return;
    });
    const hint = patternHint(args.prefix);
    if (count === 0 && hint !== undefined) this.logToStderr(hint);
    return { count, entries: shown };
  }
}
