import { parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';
import { formatTtl, readableTtl } from '../../tables/values.js';

export default class KvTtl extends BaseCommand {
  static override summary = 'Show the remaining TTL of a key';
  static override description =
    'Prints the remaining time, or "for ever". With --json, ttlMs is null for a key without a TTL.';
  static override examples = ['<%= config.bin %> kv ttl fruit'];
  static override args = keyArg;
  static override flags = databaseFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvTtl);
    const ttlMs = await withDatabase(flags, (client) => client.ttl(parseKeyArgument(args.key)));
    if (ttlMs === undefined) throw new NegativeAnswer(`no such key: ${args.key}`);
    this.log(process.stdout.isTTY ? readableTtl(ttlMs) : formatTtl(ttlMs));
    return { key: args.key, ttlMs };
  }
}
