import { parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';

export default class KvExists extends BaseCommand {
  static override summary = 'Check whether a key exists';
  static override description = 'Prints yes. The exit code is 1 if the key does not exist.';
  static override examples = ['<%= config.bin %> kv exists fruit'];
  static override args = keyArg;
  static override flags = databaseFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvExists);
    const exists = await withDatabase(flags, (client) => client.exists(parseKeyArgument(args.key)));
    if (!exists) throw new NegativeAnswer(`no such key: ${args.key}`);
    this.log('yes');
    return { key: args.key, exists };
  }
}
