import { listUsers } from '../../../net/grpc/cluster-client.js';
import { askCluster } from '../../ask-cluster.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { NO_USERS_YET, typedChannels, typedPrefixes, userTable } from '../../users/user-tables.js';

export default class UserList extends BaseCommand {
  static override summary = 'List the users and their permissions';
  static override examples = ['<%= config.bin %> user list', '<%= config.bin %> user list --json'];
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { flags } = await this.parse(UserList);
    const users = await askCluster(flags, listUsers);
    this.advise(users.length === 0 ? NO_USERS_YET : userTable(users));
    return { users: users.map((user) => ({ ...user, prefixes: typedPrefixes(user), channels: typedChannels(user) })) };
  }
}
