import { Args, Flags } from '@oclif/core';
import { parseTime } from '../../../admin/connection.js';
import { parseKeyArgument } from '../../../base/bytes.js';
import { LIFETIME_CONDITIONS } from '../../../protocol/requests.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';

export default class KvExpire extends BaseCommand {
  static override summary = 'Set the TTL of a key';
  static override description =
    'The TTL counts from now and replaces the previous one. To delete a key now, use `kv del`; to remove its ' +
    'TTL, use `kv persist`.';
  static override examples = [
    '<%= config.bin %> kv expire fruit 30s',
    '<%= config.bin %> kv expire session 12h',
    '<%= config.bin %> kv expire session 12h --only-if longer',
  ];
  static override args = {
    ...keyArg,
    time: Args.string({ description: 'TTL, like 500ms, 30s, 12h or 7d', required: true }),
  };
  static override flags = {
    ...databaseFlags,
    'only-if': Flags.option({
      options: LIFETIME_CONDITIONS,
      description:
        'only if the key has no TTL (none), has one (some), or the new TTL is longer or shorter than the current ' +
        'one; no TTL counts as infinite',
      env: 'DCACHE_ONLY_IF',
    })(),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvExpire);
    const ttlMs = parseTime('the TTL', args.time);
    const onlyIf = flags['only-if'];
    const exists = await withDatabase(flags, (client) => client.expire(parseKeyArgument(args.key), ttlMs, { onlyIf }));
    if (!exists) {
      const other = onlyIf === undefined ? '' : ', or its TTL does not meet --only-if';
      throw new NegativeAnswer(`no such key: ${args.key}${other}`);
    }
    this.log('OK');
    return { key: args.key, ttlMs };
  }
}
