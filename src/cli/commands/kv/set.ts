import { Args, Flags } from '@oclif/core';
import { formatValue, parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, fileFlag, keyArg, ttlFlag, ttlOf, withDatabase } from '../../flags/kv-flags.js';
import { pipedNote, readNewValue } from '../../flags/read-value.js';
import { printValue } from '../../tables/values.js';

export default class KvSet extends BaseCommand {
  static override summary = 'Set a key to a value';
  static override description =
    'The value comes from an argument, a file, or stdin; a file and stdin are stored byte for byte. Empty ' +
    'stdin is an error: write an empty value as "". Prints OK once the value is stored. The exit code is 1 ' +
    'if a condition is not met.';
  static override examples = [
    '<%= config.bin %> kv set fruit cherry',
    '<%= config.bin %> kv set photo --file photo.jpg',
    'gzip -c notes | <%= config.bin %> kv set notes.gz',
    '<%= config.bin %> kv set lock mine --nx --ttl 30s',
  ];
  static override args = {
    ...keyArg,
    value: Args.string({ description: 'the value; if omitted, --file or stdin' }),
  };
  static override flags = {
    ...databaseFlags,
    ...fileFlag,
    ...ttlFlag,
    'keep-ttl': Flags.boolean({
      description: 'keep the current TTL of the key',
      env: 'DCACHE_KEEP_TTL',
      exclusive: ['ttl'],
    }),
    nx: Flags.boolean({
      description: 'only if the key does not exist',
      env: 'DCACHE_NX',
      exclusive: ['xx', 'if-version'],
    }),
    xx: Flags.boolean({ description: 'only if the key exists', env: 'DCACHE_XX', exclusive: ['nx', 'if-version'] }),
    'if-version': Flags.integer({
      description: 'only if the key has this version, as `kv get --meta` shows it',
      env: 'DCACHE_IF_VERSION',
      helpValue: 'VERSION',
    }),
    'get-old': Flags.boolean({ description: 'print the previous value', env: 'DCACHE_GET_OLD' }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvSet);
    const value = await readNewValue(args.key, args.value, flags.file);
    const note = pipedNote(value, args.value, flags.file);
    if (note !== undefined) this.logToStderr(note);
    const { applied, version, old } = await withDatabase(flags, (client) =>
      client.set(parseKeyArgument(args.key), value, {
        ttlMs: ttlOf(flags),
        keepTtl: flags['keep-ttl'],
        nx: flags.nx,
        xx: flags.xx,
        ifVersion: flags['if-version'],
        getOld: flags['get-old'],
      }),
    );
    if (!applied) throw new NegativeAnswer(`nothing was set: ${refusal(args.key, version)}`);
    if (!flags['get-old']) this.log('OK');
    else if (old !== undefined && !this.jsonEnabled()) printValue(args.key, old);
    const before = flags['get-old'] ? { old: old === undefined ? null : formatValue(old) } : undefined;
    return { key: args.key, version, ...before };
  }
}

function refusal(key: string, version: number): string {
  return version === 0 ? `${key} does not exist` : `${key} exists, its version is ${version}`;
}
