import { Args } from '@oclif/core';
import { callNode, listUsers } from '../../../net/grpc/cluster-client.js';
import { BaseCommand } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { userChangeFlags } from '../../users/change-flags.js';
import { anonymousAccessNote } from '../../users/user-tables.js';

export default class UserRemove extends BaseCommand {
  static override summary = 'Remove a user';
  static override description =
    'The last admin cannot be removed while other users exist. Removing the last user disables ' +
    'authentication: every client then has full access.';
  static override examples = ['<%= config.bin %> user remove shop'];
  static override args = { name: Args.string({ description: 'name of the user', required: true }) };
  static override flags = userChangeFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(UserRemove);
    const { name } = args;
    const before = await callCluster(flags, listUsers);
    await callCluster(flags, (address, timeoutMs, dialer) =>
      callNode(address, 'removeUser', { name }, timeoutMs, dialer),
    );
    this.printNotice(`${name} is no longer a user`);
    const note = anonymousAccessNote(
      before,
      before.filter((user) => user.name !== name),
    );
    if (note !== undefined) this.printNotice(note);
    return { user: name, removed: true };
  }
}
