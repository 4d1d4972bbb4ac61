import { parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';

export default class KvPersist extends BaseCommand {
  static override summary = 'Remove the TTL of a key';
  static override description = 'The exit code is 1 if there is nothing to change: the key is missing or has no TTL.';
  static override examples = ['<%= config.bin %> kv persist fruit'];
  static override args = keyArg;
  static override flags = databaseFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvPersist);
    const key = parseKeyArgument(args.key);
    const changed = await withDatabase(flags, async (client) => {
      if (await client.persist(key)) return true;
      throw new NegativeAnswer((await client.exists(key)) ? `${args.key} has no TTL` : `no such key: ${args.key}`);
    });
    this.log('OK');
    return { key: args.key, changed };
  }
}
