/** Implements SCRIPT KILL and FUNCTION KILL. A running script has written nothing yet, so none is unkillable. */
import type { ScriptKind } from '../../../core/store/scripts.js';
import type { RedisClient } from '../../client/redis-client.js';
import { CommandError } from '../../definition/command.js';
import { OK, type Reply } from '../../resp/replies.js';

export async function killScripts({ node, authContext }: RedisClient, kind: ScriptKind): Promise<Reply> {
  // The scripts may be those of any user.
  authContext.requireRole('write');
  if ((authContext.user?.prefixes.length ?? 0) > 0)
    throw new CommandError('NOPERM a user that is restricted to key prefixes may not kill scripts');
  const isKilledLocally = node.scripts.engine.kill(kind);
  if ((await node.scripts.killRemote(kind)) || isKilledLocally) return OK;
  throw new CommandError('NOTBUSY No scripts in execution right now.');
}
