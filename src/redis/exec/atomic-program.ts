/**
 * Runs a command, a script or a list of commands on the first tier that accepts it. On each, a coordinator
 * uses two-phase commit if it spans partitions.
 */
import { assert } from '../../base/assert.js';
import type { DcacheError } from '../../base/errors.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { Script } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Retries, retryAtFullStore } from '../fallback/index.js';
import {
  type CommandList,
  type CommandReplies,
  decodeReplies,
  decodeRepliesPaced,
  encodeCommands,
} from '../program/program.js';
import { isStoreFull, tryOneStep } from '../requests/program-request.js';
import { sendStaged } from '../requests/staged-request.js';
import { routingKeys } from '../spec/unstorable-keys.js';
import { firstTier, type Tier } from './plan-route.js';

/** An atomic unit. An attempt that is refused has no effect. */
export interface Tiers<Result> {
  /** Returns undefined if the unit is too large. */
  oneStep(ask: Ask): Promise<Result | undefined>;
  staged(ask: Ask): Promise<Result>;
  /** Runs the unit after a full store has refused it. Throws `refusal` if that cannot help. */
  unstaged(ask: Ask, refusal: DcacheError): Promise<Result>;
}

/** @param ask Sends a request of a unit that has passed the connection's ordering. */
export function escalate<Result>(unit: Tiers<Result>, ask: Ask, tier: Tier): Promise<Result> {
  const onFailure = (error: unknown): Promise<Result> => {
    if (isStoreFull(error)) return unit.unstaged(ask, error);
    throw error;
  };
  if (tier === 'staged') return unit.staged(ask).catch(onFailure);
  return unit.oneStep(ask).then((result) => (result === undefined ? escalate(unit, ask, 'staged') : result), onFailure);
}

interface Commands extends CommandList {
  readonly readsOnly: boolean;
  readonly tier?: Tier;
  /** Returns the retries for a full store. By default there are none. */
  readonly retries?: (() => Retries) | undefined;
}

/** @param keys All keys that the commands name or that are watched: at least one. */
export async function executeAtomically(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  list: Commands,
): Promise<Exclude<CommandReplies, 'tooLarge'>> {
  const { readsOnly, tier = firstTier(client, {}), retries } = list;
  const named = routingKeys(keys);
  const script = (): Script => ({ program: encodeCommands(list), readsOnly });
  const unit: Tiers<CommandReplies> = {
    oneStep: () => tryOneStep(ask, named, script()).then((encoded) => encoded && decodeReplies(encoded)),
    staged: async () => inSlices(decodeRepliesPaced(await sendStaged(client, ask, named, list, readsOnly))),
    async unstaged(_, refusal) {
      if (retries === undefined) throw refusal;
      return decodeReplies(await retryAtFullStore(client, ask, named, script(), retries(), refusal));
    },
  };
  const replies = await escalate(unit, ask, tier);
  assert(replies !== 'tooLarge', 'a staged batch and a retry at a full store throw if they are too large');
  return replies;
}
