import { Args } from '@oclif/core';
import { parseKeyArgument } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { BaseCommand } from '../../base-command.js';
import { databaseFlags, keyArg, parseInteger, withDatabase } from '../../flags/kv-flags.js';

const MAX_SHOWN_BYTES = 40;

/** Builds an error that shows the non-numeric value, since a trailing newline after a number is otherwise invisible. */
function notNumber(error: unknown, value: Buffer | undefined, isInteger: boolean): DcacheError | undefined {
  const isRefused = error instanceof DcacheError && error.code === 'INVALID_ARGUMENT';
  if (!isRefused || value === undefined || (isInteger ? /^-?\d+$/ : /^-?\d+(?:\.\d+)?$/).test(value.toString('latin1')))
    return undefined;
  const text = JSON.stringify(value.toString('utf8', 0, MAX_SHOWN_BYTES));
  const shown = value.length > MAX_SHOWN_BYTES ? `begins with ${text}` : `is ${text}`;
  return new DcacheError(
    error.code,
    `the value ${shown}, not ${isInteger ? 'an integer' : 'a number'}; nothing was changed`,
    { cause: error },
  );
}

export default class KvIncr extends BaseCommand {
  static override summary = 'Increment a number';
  static override description =
    'The value is a decimal 64-bit integer. With a fractional amount like 0.5 it may be any decimal number, ' +
    'and the addition is exact. A missing key counts as 0. Prints the new value. To subtract, put -- before ' +
    'a negative number. With --json the value is a string, because JSON has no 64-bit integers.';
  static override examples = [
    '<%= config.bin %> kv incr visits',
    '<%= config.bin %> kv incr visits 10',
    '<%= config.bin %> kv incr stock -- -3',
    '<%= config.bin %> kv incr balance 0.25',
  ];
  static override args = {
    ...keyArg,
    by: Args.string({ description: 'amount to add', default: '1' }),
  };
  static override flags = databaseFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvIncr);
    const isInteger = !/[.e]/i.test(args.by);
    const by = isInteger ? parseInteger('BY', args.by) : args.by;
    const value = await withDatabase<bigint | string>(flags, async (client) => {
      const key = parseKeyArgument(args.key);
      try {
        return await (typeof by === 'bigint' ? client.increment(key, by) : client.add(key, by));
      } catch (error) {
        // The value is read only to explain the error.
        throw notNumber(error, await client.get(key).catch(() => undefined), isInteger) ?? error;
      }
    });
    this.log(value.toString());
    return { key: args.key, value: value.toString() };
  }
}
