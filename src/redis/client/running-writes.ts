/** Lets a command that cuts clients off wait for their writes, which could otherwise overwrite later ones. */
import { whileTrue } from '../../base/scheduling/polling.js';
import { mayWrite } from './client-pause.js';
import type { RedisClient, StartedCommand } from './redis-client.js';

/** Resolves when the writes that these clients have started are answered, blocked, paused or held back. */
export async function untilWritesEnd(clients: readonly RedisClient[]): Promise<void> {
  const started = clients.map((client) => ({ client, commands: client.connection.unanswered() }));
  for (const { client, commands } of started) {
    for (const each of commands) {
      await whileTrue(
        () => isUnansweredWrite(each) && !(each.isBarrier && isSuspended(client)) && !client.connection.isHeldBack,
      );
    }
  }
}

export function isUnansweredWrite({ reply, command, words }: StartedCommand): boolean {
  if (reply !== undefined || command === undefined) return false;
  return command.name === 'exec' || mayWrite({ command, args: words.slice(1, 2) });
}

/** Transactions that kill or pause each other would otherwise wait forever. */
function isSuspended({ wait, resumePaused, isCuttingOff }: RedisClient): boolean {
  return isCuttingOff || resumePaused !== undefined || wait?.isStopping === false;
}

/** Waits for `work`, during which the client's own command does not count as a running write. */
export async function cuttingOff(client: RedisClient, work: () => Promise<void>): Promise<void> {
  client.isCuttingOff = true;
  await work().finally(() => (client.isCuttingOff = false));
}
