/**
 * Selects the route of a script or a list of commands. It runs in one step if it can, and otherwise as a staged batch.
 * In both cases the owner of its first key uses two-phase commit if it spans partitions.
 */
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
import { needsStaging } from '../requests/unit-size.js';
import { routingKeys } from '../spec/unstorable-keys.js';

interface Commands extends CommandList {
  readonly readsOnly: boolean;
  /** Skips the attempt in one step. */
  readonly isStaged?: boolean;
  /** Returns the retries for an older cluster or a full store. By default there are none. */
  readonly retries?: (() => Retries) | undefined;
}

/**
 * Returns `tooLarge` only in a cluster without staged batches.
 * @param ask Sends the request, once the commands have passed the connection's ordering.
 * @param keys All keys that the commands name or that are watched: at least one.
 */
export async function executeAtomically(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  list: Commands,
): Promise<CommandReplies> {
  const { service, alwaysStages } = client.node;
  const { readsOnly, isStaged = alwaysStages, retries } = list;
  const named = routingKeys(keys);
  const script = (): Script => ({ program: encodeCommands(list), readsOnly });
  if (!service.features.stagedBatches) return (await sendCommands(ask, named, script(), retries?.())).replies;
  try {
    const encodedReply = isStaged ? undefined : await tryOneStep(ask, named, script());
    if (encodedReply !== undefined) return decodeReplies(encodedReply);
    return await inSlices(decodeRepliesPaced(await sendStaged(client, ask, named, list, readsOnly)));
  } catch (error) {
    if (!isStoreFull(error) || retries === undefined) throw error;
    return decodeReplies(await retryAtFullStore(client, ask, named, script(), retries(), error));
  }
}

/** Works like `executeAtomically` for a script, and returns its encoded result. */
export async function executeScript(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  script: Script,
): Promise<Uint8Array> {
  const { service } = client.node;
  const { program, readsOnly } = script;
  if (!service.features.stagedBatches)
    return (await sendWithRetries(ask, keys, script, possibleRetries(service))).encodedReply;
  try {
    const isStaged = needsStaging(client, { items: keys.length, elements: 0, bytes: program.length });
    const encodedReply = isStaged ? undefined : await tryOneStep(ask, keys, script);
    return encodedReply ?? (await sendStaged(client, ask, keys, program, readsOnly));
  } catch (error) {
    if (!isStoreFull(error)) throw error;
    return retryAtFullStore(client, ask, keys, script, possibleRetries(service), error);
  }
}
