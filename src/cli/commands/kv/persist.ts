import { typedKey } from '../../../base/bytes.js';
import { BaseCommand, connectionFlags, withClient } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { keyArg } from '../../flags/kv-flags.js';

export default class KvPersist extends BaseCommand {
  static override summary = 'Let a key live for ever';
  static override description =
    'Exit code 1 if there is nothing to change: the key is missing, or lives for ever already.';
  static override examples = ['<%= config.bin %> kv persist fruit'];
  static override args = keyArg;
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvPersist);
    const key = typedKey(args.key);
    const changed = await withClient(flags, async (client) => {
      if (await client.persist(key)) return true;
      throw new NegativeAnswer((await client.exists(key)) ? `${args.key} has no expiry` : `no such key: ${args.key}`);
    });
    this.log('OK');
    return { key: args.key, changed };
  }
}
