import { listUsers } from '../../../net/grpc/cluster-client.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { NO_USERS_YET, formatChannels, formatPrefixes, userTable } from '../../users/user-tables.js';

export default class UserList extends BaseCommand {
  static override summary = 'List the users and their permissions';
  static override examples = ['<%= config.bin %> user list', '<%= config.bin %> user list --json'];
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { flags } = await this.parse(UserList);
    const users = await callCluster(flags, listUsers);
    this.printNotice(users.length === 0 ? NO_USERS_YET : userTable(users));
    return {
      users: users.map((user) => ({ ...user, prefixes: formatPrefixes(user), channels: formatChannels(user) })),
    };
  }
}
