import { Args } from '@oclif/core';
import { parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { databaseFlags, fileFlag, keyArg, withDatabase } from '../../flags/kv-flags.js';
import { pipedNote, readValue } from '../../flags/read-value.js';

export default class KvAppend extends BaseCommand {
  static override summary = 'Append bytes to a value';
  static override description =
    'A missing key counts as empty. The data comes from an argument, a file, or stdin. Prints the new length ' +
    'of the value in bytes.';
  static override examples = [
    '<%= config.bin %> kv append log "one more line"',
    'tail -1 access.log | <%= config.bin %> kv append log',
  ];
  static override args = {
    ...keyArg,
    value: Args.string({ description: 'data to append; if omitted, --file or stdin' }),
  };
  static override flags = { ...databaseFlags, ...fileFlag };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvAppend);
    const value = await readValue(args.value, flags.file);
    const note = pipedNote(value, args.value, flags.file);
    if (note !== undefined) this.logToStderr(note);
    const valueBytes = await withDatabase(flags, (client) => client.append(parseKeyArgument(args.key), value));
    this.log(String(valueBytes));
    return { key: args.key, valueBytes };
  }
}
