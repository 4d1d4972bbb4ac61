import { Args, Flags } from '@oclif/core';
import { callCluster } from '../../../admin/call-cluster.js';
import type { Connection } from '../../../admin/connection.js';
import { parseKeyArgument } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { keyIn } from '../../../protocol/databases.js';
import type { RequestOf, ResponseOf } from '../../../net/grpc/cluster-calls.js';
import { callNode } from '../../../net/grpc/cluster-client.js';
import { BaseCommand, timeoutFlag } from '../../base-command.js';
import { databaseFlags } from '../../flags/kv-flags.js';
import { describeTrigger, quarantineJson, quarantineTable } from '../../tables/quarantine-table.js';

export default class ClusterQuarantine extends BaseCommand {
  static override summary = 'List or lift the quarantines after internal errors, or remove a key';
  static override description =
    'A key or a job that keeps causing internal errors is quarantined: its requests fail at once, or the job ' +
    'pauses. `lift` ends that and forgets the strikes, so the error may recur. `remove` deletes the key, and then ' +
    'lifts its quarantine. Name a key as the list shows it, or any quarantine by its --id. Removing a long key by ' +
    'its ID scans all keys, which may need a longer --timeout. The exit code is 1 if there is no such quarantine.';
  static override examples = [
    '<%= config.bin %> cluster quarantine',
    '<%= config.bin %> cluster quarantine remove cart:7 --db 2',
    '<%= config.bin %> cluster quarantine lift --id 3fa94c01d2',
    '<%= config.bin %> cluster quarantine lift --all',
  ];
  static override args = {
    action: Args.string({ description: 'what to do', options: ['list', 'lift', 'remove'], default: 'list' }),
    key: Args.string({ description: 'the key' }),
  };
  static override flags = {
    ...databaseFlags,
    timeout: timeoutFlag('1m'),
    id: Flags.string({ description: 'a quarantine, as listed' }),
    all: Flags.boolean({ description: 'lift all quarantines' }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterQuarantine);
    const { action } = args;
    const { id, all = false, db } = flags;
    checkUsage(action, [args.key !== undefined, id !== undefined, all].filter(Boolean).length, all);
    if (db !== 0 && args.key === undefined) throw new DcacheError('INVALID_ARGUMENT', '--db applies only to a KEY');
    if (action === 'list') return this.list(flags);
    const key = args.key === undefined ? undefined : keyIn(db, Buffer.from(parseKeyArgument(args.key)));
    const removesKey = action === 'remove';
    const { lifted, deleted } = await call(flags, 'liftQuarantines', { id, key, all, removesKey });
    const removal = deleted ? 'deleted it, and ' : 'found no such key, and ';
    for (const each of lifted) this.log(`${describeTrigger(each)}: ${removesKey ? removal : ''}lifted its quarantine`);
    if (lifted.length === 0) this.log('nothing is quarantined');
    return { lifted: lifted.map(quarantineJson), ...(removesKey && { deleted }) };
  }

  private async list(flags: Connection): Promise<object> {
    const { quarantines } = await call(flags, 'listQuarantines', {});
    if (quarantines.length === 0) this.log('nothing is quarantined');
    else {
      this.log(`${quarantineTable(quarantines)}\n`);
      this.printNotice('delete a key: dcache cluster quarantine remove --id ID');
      this.printNotice('try a key or job again: dcache cluster quarantine lift --id ID');
    }
    return { quarantines: quarantines.map(quarantineJson) };
  }
}

/** @param targets How many of KEY, --id and --all were given. */
function checkUsage(action: string, targets: number, all: boolean): void {
  if (action === 'list' && targets > 0)
    throw new DcacheError('INVALID_ARGUMENT', 'KEY, --id and --all need the action lift or remove');
  if (action === 'lift' && targets !== 1)
    throw new DcacheError('INVALID_ARGUMENT', 'lift needs exactly one of KEY, --id and --all');
  if (action === 'remove' && (targets !== 1 || all))
    throw new DcacheError('INVALID_ARGUMENT', 'remove deletes one key, and needs either KEY or --id');
}

function call<Name extends 'listQuarantines' | 'liftQuarantines'>(
  flags: Connection,
  name: Name,
  request: RequestOf<Name>,
): Promise<ResponseOf<Name>> {
  return callCluster(flags, (address, ...rest) => callNode(address, name, request, ...rest));
}
