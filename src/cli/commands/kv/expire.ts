import { Args, Flags } from '@oclif/core';
import { typedKey } from '../../../base/bytes.js';
import { LIFETIME_CONDITIONS } from '../../../store/requests.js';
import { BaseCommand, connectionFlags, parseTime, withClient } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { keyArg } from '../../flags/kv-flags.js';

export default class KvExpire extends BaseCommand {
  static override summary = 'Give a key a time to live';
  static override description =
    'It counts from now and replaces the one that the key had. To remove a key now, use `kv del`; to let it live for ever, `kv persist`.';
  static override examples = [
    '<%= config.bin %> kv expire fruit 30s',
    '<%= config.bin %> kv expire session 12h',
    '<%= config.bin %> kv expire session 12h --only-if longer',
  ];
  static override args = {
    ...keyArg,
    time: Args.string({ description: 'how long, like 500ms, 30s, 12h or 7d', required: true }),
  };
  static override flags = {
    ...connectionFlags,
    'only-if': Flags.option({
      options: LIFETIME_CONDITIONS,
      description:
        'only if the key has no end yet (none), has one (some), or would live longer or shorter than now; a key without an end lives longest',
      env: 'DCACHE_ONLY_IF',
    })(),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvExpire);
    const ttlMs = parseTime('the time to live', args.time);
    const onlyIf = flags['only-if'];
    const there = await withClient(flags, (client) => client.expire(typedKey(args.key), ttlMs, { onlyIf }));
    if (!there) {
      const other = onlyIf === undefined ? '' : ', or its time to live is not as --only-if asks';
      throw new NegativeAnswer(`no such key: ${args.key}${other}`);
    }
    this.log('OK');
    return { key: args.key, ttlMs };
  }
}
