/** Finds the consecutive plain sets that a pipeline has delivered, and groups them by partition (I157). */
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { BULK_PART_BYTES, isBulkPart, maxBulkBytes } from '../../protocol/bulk-sets.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import type { SetRequest } from '../../protocol/requests.js';
import type { RedisClient } from '../client/redis-client.js';
import { type Command, CommandError, hasArity } from '../definition/command.js';
import type { RedisRequest } from '../resp/request-parser.js';
import { inDatabase } from '../spec/key-arguments.js';
import { redirection } from './redirection.js';

const MIN_SETS_PER_PARTITION = 2;

/** The sets for one partition, and their positions in the run. */
export interface SetGroup {
  readonly sets: SetRequest[];
  readonly positions: number[];
  bytes: number;
}

export interface GatheredSets {
  readonly count: number;
  /** Undefined if the commands are too few, and must be started one by one. */
  readonly groups: Iterable<SetGroup> | undefined;
}

/** Returns whether the client's sets need nothing that is done for each command on its own. */
export function mayGatherSets(client: RedisClient): boolean {
  const { node, authContext } = client;
  if (node.mode !== 'ecc' || !node.service.isCaughtUp) return false;
  if (node.isLoading || node.alwaysStages || node.pause.mode !== undefined || client.stats.monitors.size > 0)
    return false;
  if ((client.transaction ?? client.tracking) !== undefined || client.isSubscribed || client.suppressedReplies > 0)
    return false;
  if (client.memory.input !== undefined || authContext.mustReconnect) return false;
  try {
    authContext.requireRole('write');
    return true;
  } catch (error) {
    if (error instanceof DcacheError) return false; // Each command reports it.
    throw error;
  }
}

/**
 * Takes requests for as long as they are plain sets with the same command, and each group fits one bulk set.
 * @param requestAt Returns the request at a position, if it has arrived.
 */
export function gatherSets(
  client: RedisClient,
  command: Command,
  maxCount: number,
  requestAt: (position: number) => RedisRequest | undefined,
): GatheredSets {
  const { node, requests } = client;
  let count = 0;
  while (count < THRESHOLDS.bulkRunSets && looksPlain(command, requestAt(count))) count++;
  if (count < THRESHOLDS.bulkRunSets) return { count, groups: undefined };
  const maxBytes = maxBulkBytes(node.settings.ownLimitBytes || Infinity);
  const groups = new Map<number, SetGroup>();
  for (count = 0; count < maxCount; count++) {
    const request = requestAt(count);
    const set = looksPlain(command, request) ? plainSetOf(client, command, request) : undefined;
    if (set === undefined) break;
    const lane = requests.laneOf(set.key);
    const bytes = BULK_PART_BYTES + set.key.length + set.value.length;
    const group = groups.get(lane);
    if (group === undefined) groups.set(lane, { sets: [set], positions: [count], bytes });
    else if ((group.bytes += bytes) > maxBytes) break;
    else {
      group.sets.push(set);
      group.positions.push(count);
    }
  }
  const isWorthwhile = count >= Math.max(THRESHOLDS.bulkRunSets, MIN_SETS_PER_PARTITION * groups.size);
  return { count, groups: isWorthwhile ? groups.values() : undefined };
}

/** A longer value has a pooled buffer, which its own request returns. */
function looksPlain({ name }: Command, request: RedisRequest | undefined): request is RedisRequest {
  if (request?.name !== name || request.excessBytes > 0) return false;
  for (const { length } of request.args) if (length > LIMITS.borrowedValueBytes) return false;
  return true;
}

/** Returns undefined for a request that needs the usual path, be it only for its error. */
function plainSetOf(client: RedisClient, command: Command, { args: words }: RedisRequest): SetRequest | undefined {
  if (!hasArity(command, words.length) || command.variantFor?.(words) !== undefined) return undefined;
  const args = words.slice(1);
  const { owners } = client.node;
  if (owners !== undefined && redirection(owners, command, args) !== undefined) return undefined;
  try {
    const set = command.fastPath?.requestOf(inDatabase(client.database, command, args));
    return set !== undefined && isBulkPart(set) && isStorableKey(set.key) ? set : undefined;
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}
