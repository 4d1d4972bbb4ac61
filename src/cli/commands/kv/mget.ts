import { formatLine, formatValue, parseKeyArgument } from '../../../base/bytes.js';
import { BaseCommand } from '../../base-command.js';
import { databaseFlags, keyArg, withDatabase } from '../../flags/kv-flags.js';

export default class KvMget extends BaseCommand {
  static override summary = 'Print the values of several keys';
  static override description =
    'Prints one line per key: the key, a tab, and the value. A missing key has no value and is reported on ' +
    'stderr. Values with line breaks, tabs or binary data are shown as base64. Reading several keys is not ' +
    'atomic.';
  static override examples = ['<%= config.bin %> kv mget fruit nut', '<%= config.bin %> kv mget fruit nut --json'];
  static override args = keyArg;
  static override strict = false;
  static override flags = databaseFlags;

  async run(): Promise<object> {
    const { argv, flags } = await this.parse(KvMget);
    const keys = argv.map(String);
    const values = await withDatabase(flags, (client) => client.mget(keys.map(parseKeyArgument)));
    const entries = keys.map((key, i) => {
      const value = values[i];
      this.log(`${key}\t${value === undefined ? '' : formatLine(value)}`);
      return value === undefined ? { key, found: false } : { key, found: true, ...formatValue(value) };
    });
    const missing = entries.filter(({ found }) => !found).map(({ key }) => key);
    if (missing.length > 0 && !this.jsonEnabled())
      this.logToStderr(`no such ${missing.length === 1 ? 'key' : 'keys'}: ${missing.join(', ')}`);
    return { entries };
  }
}
