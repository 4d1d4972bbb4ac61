import { Args, Flags } from '@oclif/core';
import { parseKeyArgument } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { ROLES } from '../../../core/cluster/users/users.js';
import { listUsers, setUser } from '../../../net/grpc/cluster-client.js';
import type { UserSetting } from '../../../service/cluster-admin.js';
import { BaseCommand } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { userChangeFlags } from '../../users/change-flags.js';
import { readPasswordFile, promptPassword } from '../../users/new-password.js';
import { previewUserChange } from '../../users/preview-change.js';
import { anonymousAccessNote, formatChannels, formatPrefixes, describePermissions } from '../../users/user-tables.js';

export default class UserSet extends BaseCommand {
  static override summary = 'Add a user, or change one';
  static override description =
    'An existing user keeps the settings that are omitted. The command prompts for a password if the user is ' +
    'new, or if nothing else changes. The first user must be an admin. To enable authentication on a running ' +
    'cluster without rejecting its clients, begin with `default`, the user of all clients that do not ' +
    'authenticate. Beyond loopback, it admits them only at nodes with --insecure.';
  static override examples = [
    '<%= config.bin %> user set default --role admin --no-password',
    '<%= config.bin %> user set ann --role admin',
    '<%= config.bin %> user set shop --role write --prefix cart: --prefix session: --new-password-file shop.txt',
    '<%= config.bin %> user set shop --add-password',
  ];
  static override args = { name: Args.string({ description: 'name of the user', required: true }) };
  static override flags = {
    ...userChangeFlags,
    role: Flags.option({
      options: ROLES,
      description: 'role of the user; each role includes the ones before it',
    })(),
    prefix: Flags.string({
      description: 'allow only keys with this prefix; repeatable',
      helpValue: 'TEXT',
      multiple: true,
      multipleNonGreedy: true,
      exclusive: ['all-keys'],
    }),
    'all-keys': Flags.boolean({ description: 'allow all keys, undoing --prefix' }),
    channel: Flags.string({
      description: 'allow only channels that match this pattern, like news.*; repeatable',
      helpValue: 'PATTERN',
      multiple: true,
      multipleNonGreedy: true,
      exclusive: ['channels-as-keys'],
    }),
    'channels-as-keys': Flags.boolean({
      description: "restrict channels by the user's key prefixes, undoing --channel",
    }),
    'new-password-file': Flags.file({
      description: 'read the new password from this file; - for stdin',
      helpValue: 'FILE',
      exclusive: ['no-password'],
    }),
    'add-password': Flags.boolean({
      description: 'keep the existing passwords valid in addition to the new one',
    }),
    'no-password': Flags.boolean({
      description: 'remove all passwords, so that only a certificate authenticates; `default` then needs neither',
    }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(UserSet);
    const { name } = args;
    const { role } = flags;
    if (flags['add-password'] && flags['no-password']) {
      throw new DcacheError('INVALID_ARGUMENT', '--add-password and --no-password are mutually exclusive');
    }
    const prefixes = flags['all-keys'] ? [] : flags.prefix?.map((prefix) => Buffer.from(parseKeyArgument(prefix)));
    const channels = flags['channels-as-keys']
      ? []
      : flags.channel?.map((pattern) => Buffer.from(parseKeyArgument(pattern)));
    const setting = { name, ...(role && { role }), ...(prefixes && { prefixes }), ...(channels && { channels }) };

    const before = await callCluster(flags, listUsers);
    const isNew = !before.some((user) => user.name === name);
    const changesOther = (role ?? prefixes ?? channels) !== undefined;
    const needsPassword = flags['new-password-file'] !== undefined || flags['add-password'] || isNew || !changesOther;
    const type = flags['no-password']
      ? 'none'
      : needsPassword
        ? flags['add-password']
          ? 'add'
          : 'replace'
        : undefined;
    const after = previewUserChange(before, setting, type);
    const note = anonymousAccessNote(before, after);
    if (note !== undefined) this.printNotice(note);
    const password = await this.password(type, name, flags['new-password-file']);

    await callCluster(flags, (address, timeoutMs, dialer) =>
      setUser(address, { ...setting, ...password }, timeoutMs, dialer),
    );
    const user = after.find((one) => one.name === name);
    if (user !== undefined) this.printNotice(describePermissions(user));
    return {
      user: name,
      added: isNew,
      ...(user && { role: user.role, prefixes: formatPrefixes(user), channels: formatChannels(user) }),
    };
  }

  private async password(
    type: 'replace' | 'add' | 'none' | undefined,
    name: string,
    file: string | undefined,
  ): Promise<Pick<UserSetting, 'password'>> {
    if (type === undefined) return {};
    if (type === 'none') return { password: { type } };
    const text = file === undefined ? await promptPassword(name) : await readPasswordFile(file);
    return { password: { type, text } };
  }
}
