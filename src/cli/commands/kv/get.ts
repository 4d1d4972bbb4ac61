import { Flags } from '@oclif/core';
import { formatValue, parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';
import { checkOutput, replaceFiles } from '../../output/output-file.js';
import { readableTtl, printValue } from '../../tables/values.js';

export default class KvGet extends BaseCommand {
  static override summary = 'Print the value of a key';
  static override description =
    'The read is linearizable. The exit code is 1 if the key does not exist. A file or pipe receives exactly ' +
    'the stored bytes; a terminal also gets a newline. A JSON document is printed as its text.';
  static override examples = [
    '<%= config.bin %> kv get fruit',
    '<%= config.bin %> kv get photo > photo.jpg',
    '<%= config.bin %> kv get notes.gz | gunzip',
    '<%= config.bin %> kv get fruit --meta',
    '<%= config.bin %> kv get job --delete',
  ];
  static override args = keyArg;
  static override flags = {
    ...databaseFlags,
    output: Flags.file({
      char: 'o',
      description: 'write the exact value to this file instead of printing it',
      env: 'DCACHE_OUTPUT',
    }),
    delete: Flags.boolean({
      description: 'delete the key atomically with the read: of concurrent callers, one gets the value',
      exclusive: ['meta'],
      env: 'DCACHE_DELETE',
    }),
    meta: Flags.boolean({ description: 'also show the version, length and TTL', env: 'DCACHE_META' }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvGet);
    if (flags.delete) return this.take(args.key, flags);
    const [found, state] = await withDatabase(flags, (client) =>
      Promise.all([
        client.getWithVersion(parseKeyArgument(args.key)),
        flags.meta ? client.inspect(parseKeyArgument(args.key)) : undefined,
      ]),
    );
    if (found === undefined) throw new NegativeAnswer(`no such key: ${args.key}`);
    const { value, version } = found;
    this.show(args.key, value, flags.output);
    if (state !== undefined) {
      const ttlText = state.ttlMs === null ? 'no TTL' : `TTL ${readableTtl(state.ttlMs)}`;
      this.logToStderr(`version ${version}, ${value.length} bytes, ${ttlText}`);
    }
    const meta = state && { valueBytes: value.length, ttlMs: state.ttlMs };
    return { key: args.key, ...formatValue(value), version, ...meta };
  }

  private async take(
    key: string,
    flags: Parameters<typeof withDatabase>[0] & { output?: string | undefined },
  ): Promise<object> {
    // The value would be lost if the file turned out to be unwritable after the deletion.
    if (flags.output !== undefined) checkOutput(flags.output);
    const value = await withDatabase(flags, (client) => client.getAndDelete(parseKeyArgument(key)));
    if (value === undefined) throw new NegativeAnswer(`no such key: ${key}`);
    this.show(key, value, flags.output);
    return { key, ...formatValue(value) };
  }

  private show(key: string, value: Buffer, output: string | undefined): void {
    if (output !== undefined) replaceFiles({ path: output, content: value });
    else if (!this.jsonEnabled()) printValue(key, value);
  }
}
