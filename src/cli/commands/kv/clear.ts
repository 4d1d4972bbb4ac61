import { Flags } from '@oclif/core';
import { parseKeyArgument } from '../../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../../base/errors.js';
import type { DcacheClient } from '../../../client/client.js';
import { pagesToDelete } from '../../../client/databases.js';
import { BaseCommand } from '../../base-command.js';
import { NegativeAnswer } from '../../failure.js';
import { databaseFlags, patternHint, prefixArg, withDatabase } from '../../flags/kv-flags.js';
import { startProgress } from '../../output/progress.js';
import { confirmWithOperator } from '../../recover/accept-loss.js';

export default class KvClear extends BaseCommand {
  static override summary = 'Delete all keys, or those with a prefix';
  static override description =
    'Shows the number of keys and asks for confirmation; without a terminal, --yes is required. Keys that ' +
    'are written during the deletion may remain.';
  static override examples = ['<%= config.bin %> kv clear', '<%= config.bin %> kv clear session: --yes'];
  static override args = prefixArg;
  static override flags = {
    ...databaseFlags,
    yes: Flags.boolean({ char: 'y', description: 'do not ask for confirmation' }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(KvClear);
    if (args.prefix === '') {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        'the prefix is empty, perhaps from an unset variable; omit it to delete all keys',
      );
    }
    const prefix = args.prefix && parseKeyArgument(args.prefix);
    const ask = flags.yes ? undefined : confirmWithOperator();
    if (!flags.yes && (ask === undefined || this.jsonEnabled())) {
      throw new DcacheError('INVALID_ARGUMENT', 'there is no terminal to confirm on: pass --yes to delete the keys');
    }
    return withDatabase(flags, async (client) => {
      const count = await countKeys(client, prefix);
      if (count === 0) throw new NegativeAnswer(patternHint(args.prefix) ?? 'no keys match');
      const keys = `${count} ${count === 1 ? 'key' : 'keys'}${args.prefix === undefined ? '' : ` that begin with ${args.prefix}`}`;
      if (ask !== undefined && !(await ask(`Delete ${keys}?`))) throw new NegativeAnswer('nothing was deleted');
      const progress = await startProgress(count, !this.jsonEnabled());
      try {
        const eachKey = (): Promise<number> =>
          deleteKeys(client, prefix, (done) => progress.update(done, `${done} keys`));
        const deleted = prefix === undefined ? await deleteAll(client, eachKey) : await eachKey();
        progress.stop();
        this.log(`${deleted} ${deleted === 1 ? 'key' : 'keys'} deleted`);
        return { deleted };
      } finally {
        progress.stop();
      }
    });
  }
}

/** Before it returns 0, which ends the command, it has invalidated the values that are being computed. */
async function countKeys(client: DcacheClient<Buffer>, prefix: string | Buffer | undefined): Promise<number> {
  let count = await client.count({ prefix });
  if (count === 0) for await (const keys of pagesToDelete(client, prefix)) count += keys.length;
  return count;
}

/** Deletes all keys with one flush, or key by key for a user who may access only some of them. */
async function deleteAll(client: DcacheClient<Buffer>, eachKey: () => Promise<number>): Promise<number> {
  try {
    return await client.flush();
  } catch (error) {
    if (asDcacheError(error).code !== 'NOT_ALLOWED') throw error;
    return eachKey();
  }
}

async function deleteKeys(
  client: DcacheClient<Buffer>,
  prefix: string | Buffer | undefined,
  onProgress: (done: number) => void,
): Promise<number> {
  let deleted = 0;
  for await (const keys of pagesToDelete(client, prefix)) {
    deleted += (await client.mdel(keys)).filter((was) => was).length;
    onProgress(deleted);
  }
  return deleted;
}
