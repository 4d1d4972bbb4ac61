import { Args } from '@oclif/core';
import { BaseCommand } from '../../base-command.js';
import { databaseFlags, parseEntry, ttlFlag, ttlOf, withDatabase } from '../../flags/kv-flags.js';

export default class KvMset extends BaseCommand {
  static override summary = 'Set several keys';
  static override description =
    'The command is not atomic: other clients may see only some of the keys set. If one key fails, the error ' +
    'names it and the other keys are still set.';
  static override examples = [
    '<%= config.bin %> kv mset fruit=cherry nut=hazel',
    '<%= config.bin %> kv mset a=1 b=2 --ttl 1h',
  ];
  static override args = { entry: Args.string({ description: 'KEY=VALUE, one or more', required: true }) };
  static override strict = false;
  static override flags = { ...databaseFlags, ...ttlFlag };

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(KvMset);
    const entries = argv.map((text) => parseEntry(String(text)));
    const ttlMs = ttlOf(flags);
    const versions = await withDatabase(flags, (client) => client.mset(entries, { ttlMs }));
    this.log('OK');
    return { entries: entries.map(([key], i) => ({ key, version: versions[i] })) };
  }
}
