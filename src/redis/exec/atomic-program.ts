/**
 * Runs a command, a script or a list of commands on the first tier that accepts it. On each, the owner of its first key
 * uses two-phase commit if it spans partitions.
 */
import type { DcacheError } from '../../base/errors.js';
import { inSlices } from '../../base/scheduling/slices.js';
import type { Script } from '../../core/store/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { sendCommands, sendWithRetries, possibleRetries, type Retries, retryAtFullStore } from '../fallback/index.js';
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
  /** @param refusal Set at a full store, and undefined in a cluster without staged batches. */
  unstaged(ask: Ask, refusal: DcacheError | undefined): Promise<Result>;
}

/** @param ask Sends a request of a unit that has passed the connection's ordering. */
export async function escalate<Result>(unit: Tiers<Result>, ask: Ask, first: Tier): Promise<Result> {
  let refusal: DcacheError | undefined;
  for (let tier = first; tier !== 'unstaged'; tier = refusal === undefined ? 'staged' : 'unstaged') {
    try {
      const result = await (tier === 'one-step' ? unit.oneStep(ask) : unit.staged(ask));
      if (result !== undefined) return result;
    } catch (error) {
      if (!isStoreFull(error)) throw error;
      refusal = error;
    }
  }
  return unit.unstaged(ask, refusal);
}

interface Commands extends CommandList {
  readonly readsOnly: boolean;
  readonly tier?: Tier;
  /** Returns the retries for an older cluster or a full store. By default there are none. */
  readonly retries?: (() => Retries) | undefined;
}

/**
 * Returns `tooLarge` only in a cluster without staged batches.
 * @param keys All keys that the commands name or that are watched: at least one.
 */
export function executeAtomically(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  list: Commands,
): Promise<CommandReplies> {
  const { readsOnly, tier = firstTier(client, {}), retries } = list;
  const named = routingKeys(keys);
  const script = (): Script => ({ program: encodeCommands(list), readsOnly });
  const unit: Tiers<CommandReplies> = {
    oneStep: () => tryOneStep(ask, named, script()).then((encoded) => encoded && decodeReplies(encoded)),
    staged: async () => inSlices(decodeRepliesPaced(await sendStaged(client, ask, named, list, readsOnly))),
    async unstaged(_, refusal) {
      if (refusal === undefined) return (await sendCommands(ask, named, script(), retries?.())).replies;
      if (retries === undefined) throw refusal;
      return decodeReplies(await retryAtFullStore(client, ask, named, script(), retries(), refusal));
    },
  };
  return escalate(unit, ask, tier);
}

/** Works like `executeAtomically` for a script, and returns its encoded result. */
export function executeScript(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  script: Script,
): Promise<Uint8Array> {
  const unit: Tiers<Uint8Array> = {
    oneStep: () => tryOneStep(ask, keys, script),
    staged: () => sendStaged(client, ask, keys, script.program, script.readsOnly),
    async unstaged(_, refusal) {
      const retries = possibleRetries(client.node.service);
      if (refusal !== undefined) return retryAtFullStore(client, ask, keys, script, retries, refusal);
      return (await sendWithRetries(ask, keys, script, retries)).encodedReply;
    },
  };
  return escalate(unit, ask, firstTier(client, { items: keys.length, bytes: script.program.length }));
}
