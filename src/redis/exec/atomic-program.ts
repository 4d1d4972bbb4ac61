/**
 * Runs a command, a script or a list of commands on the first tier that accepts it. On each, a coordinator
 * uses two-phase commit if it spans partitions.
 */
import { assert } from '../../base/assert.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { Script } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import {
  type CommandList,
  type CommandReplies,
  decodeReplies,
  decodeRepliesPaced,
  encodeCommands,
} from '../program/program.js';
import { tryOneStep } from '../requests/program-request.js';
import { sendStaged } from '../requests/staged-request.js';
import { routingKeys } from '../spec/unstorable-keys.js';
import { firstTier, type Tier } from './plan-route.js';

/** An atomic unit. An attempt that is refused has no effect. */
export interface Tiers<Result> {
  /** Returns undefined if the unit is too large for one step, or for the free memory of a full store. */
  oneStep(ask: Ask): Promise<Result | undefined>;
  staged(ask: Ask): Promise<Result>;
}

/** @param ask Sends a request of a unit that has passed the connection's ordering. */
export function escalate<Result>(unit: Tiers<Result>, ask: Ask, tier: Tier): Promise<Result> {
  if (tier === 'staged') return unit.staged(ask);
  return unit.oneStep(ask).then((result) => (result === undefined ? unit.staged(ask) : result));
}

interface Commands extends CommandList {
  readonly readsOnly: boolean;
  /** Set if commands with effects run only after this list has succeeded. */
  readonly precedesEffects?: boolean;
  readonly tier?: Tier;
}

/** @param keys All keys that the commands name or that are watched: at least one. */
export async function executeAtomically(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  list: Commands,
): Promise<Exclude<CommandReplies, 'tooLarge'>> {
  const { readsOnly, tier = firstTier(client, {}) } = list;
  const named = routingKeys(keys);
  const mayBeAbandoned = readsOnly && list.precedesEffects !== true;
  const script = (): Script => ({ program: encodeCommands(list), readsOnly });
  const unit: Tiers<CommandReplies> = {
    oneStep: () => tryOneStep(ask, named, script()).then((encoded) => encoded && decodeReplies(encoded)),
    staged: async () =>
      inSlices(decodeRepliesPaced(await sendStaged(client, ask, named, list, readsOnly, mayBeAbandoned))),
  };
  const replies = await escalate(unit, ask, tier);
  assert(replies !== 'tooLarge', 'a staged batch throws if it is too large');
  return replies;
}
