import { Flags } from '@oclif/core';
import { parseKeyArgument } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';

export default class KvDel extends BaseCommand {
  static override summary = 'Delete keys';
  static override description = 'The exit code is 1 if none of the keys exists. Deleting several keys is not atomic.';
  static override examples = [
    '<%= config.bin %> kv del fruit',
    '<%= config.bin %> kv del fruit nut',
    '<%= config.bin %> kv del fruit --if-version 12',
  ];
  static override args = keyArg;
  static override strict = false;
  static override flags = {
    ...databaseFlags,
    'if-version': Flags.integer({
      description: 'only if the key has this version',
      env: 'DCACHE_IF_VERSION',
      helpValue: 'VERSION',
    }),
  };

  async run(): Promise<object> {
    const { args, argv, flags } = await this.parse(KvDel);
    const keys = argv.map(String);
    const ifVersion = flags['if-version'];
    if (keys.length > 1) {
      if (ifVersion !== undefined) {
        throw new DcacheError('INVALID_ARGUMENT', '--if-version applies to one key; delete the keys one by one');
      }
      return this.deleteAll(keys, flags);
    }
    const deleted = await withDatabase(flags, (client) => client.delete(parseKeyArgument(args.key), { ifVersion }));
    if (!deleted) {
      const also = ifVersion === undefined ? '' : `, or its version is not ${ifVersion}`;
      throw new NegativeAnswer(`no such key: ${args.key}${also}`);
    }
    this.log('OK');
    return { key: args.key, deleted };
  }

  private async deleteAll(keys: readonly string[], flags: Parameters<typeof withDatabase>[0]): Promise<object> {
    const results = await withDatabase(flags, (client) => client.mdel(keys.map(parseKeyArgument)));
    const count = results.filter((deleted) => deleted).length;
    if (count === 0) throw new NegativeAnswer(`no such keys: ${keys.join(', ')}`);
    this.log(`${count} of ${keys.length} keys deleted`);
    return { entries: keys.map((key, i) => ({ key, deleted: results[i] === true })) };
  }
}
