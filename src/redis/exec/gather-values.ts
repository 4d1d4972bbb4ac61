/**
 * Reads strings that are too large for one step, atomically and without locks (docs/internals/transactions.md, I220).
 *
 * A program describes the values at one moment. Each is then fetched like a GET, and counts only if it still has the
 * described version. The values neither pass a coordinator nor an overlay.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { groupsOf } from '../../base/groups.js';
import { LIMITS } from '../../base/limits.js';
import { forEachPaced, mapPaced, type Paced } from '../../base/paced.js';
import { inSlices, yieldIfDue } from '../../base/scheduling/slices.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { releaseReply } from '../../protocol/replies.js';
import type { FoundValue, GetRequest } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { CommandError } from '../definition/command.js';
import { type CommandList, decodeRepliesPaced, encodeCommands } from '../program/program.js';
import { extractReply } from '../requests/command-reply.js';
import type { Outcome } from '../requests/direct-command.js';
import { tryOneStep } from '../requests/program-request.js';
import { sendClaimed, sendStaged } from '../requests/staged-request.js';
import { argumentBytes, limitError } from '../requests/unit-size.js';
import { joined, mustCopy } from '../resp/large-replies.js';
import { errorText, isError, type PinnedReply, releaseRedisReply } from '../resp/replies.js';
import { routingKeys } from '../spec/unstorable-keys.js';
import { escalate } from './atomic-program.js';
import { DESCRIBE_VALUES, decodeDescriptions } from './describe-values.js';
import { firstTier } from './plan-route.js';

export type Value = 'missing' | 'other-type' | Uint8Array | PinnedReply;

/** After this many rounds, or this many times its bytes, a read leaves its changing values to a staged batch. */
const MAX_ROUNDS = 4;
const MAX_FETCHED_SHARE = 2;
/** The bytes that are fetched together, which take a few milliseconds to copy. */
const GROUP_BYTES = 4 * 1024 * 1024;
/** What a read may hold beyond its claim: as much as a connection's unread replies and a small one (I68 h). */
const UNCLAIMED_BYTES = LIMITS.maxRedisUnsentBytes + LIMITS.maxTransactionBytes;

/** A string as it was last described. */
interface Wanted {
  readonly key: Uint8Array;
  readonly version: number;
  readonly bytes: number;
  /** The value of that version, once it is here. */
  value: Uint8Array | PinnedReply | undefined;
}

type Entry = 'missing' | 'other-type' | Wanted;

/**
 * Returns the values in the order of the keys. The caller must send or release them. Returns undefined if a staged batch
 * has to read them instead.
 * @param found The description, if an optimistic read has made one.
 * @throws DcacheError VALUE_TOO_LARGE above the limit, before the values are fetched.
 */
export async function gatherValues(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  found?: FoundValue[],
): Promise<readonly Value[] | undefined> {
  const gathering = new Gathering(client, ask, keys);
  try {
    return (await gathering.run(found)) ? await inSlices(gathering.takeValues()) : undefined;
  } finally {
    await inSlices(gathering.dropValues());
  }
}

class Gathering {
  private readonly client: RedisClient;
  private readonly ask: Ask;
  private readonly keys: readonly Uint8Array[];
  private entries: readonly Entry[] = [];
  /** The total size of the described strings, of those that came with their description, and of the largest. */
  private sizes = { all: 0, included: 0, largest: 0 };

  constructor(client: RedisClient, ask: Ask, keys: readonly Uint8Array[]) {
    this.client = client;
    this.ask = ask;
    this.keys = keys;
  }

  /** Returns whether every string has its value. */
  async run(found: FoundValue[] | undefined): Promise<boolean> {
    const { client } = this;
    // The caller's list is emptied, so that `dropValues` frees the included values.
    if (found !== undefined) await inSlices(this.adopt(found.splice(0)));
    else if (!(await this.describe())) return false;
    const { all, included, largest } = this.sizes;
    // The reply of a program is small, or has a claim.
    if (found === undefined && included === all) return true;
    if (largest > LIMITS.maxValueBytes) return false;
    const onWait = (): void => {
      if (included > UNCLAIMED_BYTES) for (const entry of this.entries) dropValue(entry);
    };
    const fetch = (signal: AbortSignal): Promise<boolean> =>
      client.memory.forReply(all, all > LIMITS.largeValueBytes, () => this.fetchAll(all, signal), { onWait });
    return client.inTurn(() => client.connection.whileWanted(fetch));
  }

  *takeValues(): Paced<readonly Value[]> {
    const values = yield* mapPaced(this.entries, (entry) => (typeof entry === 'string' ? entry : entry.value!));
    this.entries = [];
    return values;
  }

  dropValues(): Paced<void> {
    return forEachPaced(this.entries, dropValue);
  }

  private async fetchAll(claimedBytes: number, signal: AbortSignal): Promise<boolean> {
    for (let round = 1, fetchedBytes = 0; ; round++) {
      const lacking: Wanted[] = [];
      await inSlices(
        forEachPaced(this.entries, (entry) => typeof entry === 'object' && isLacking(entry) && lacking.push(entry)),
      );
      let isComplete = true;
      for (const group of groupsOf(lacking, THRESHOLDS.gatheredKeys, GROUP_BYTES, ({ bytes }) => bytes)) {
        await yieldIfDue();
        signal.throwIfAborted();
        await this.fetchGroup(group);
        for (const { bytes } of group) fetchedBytes += bytes;
        isComplete &&= !group.some(isLacking);
      }
      if (isComplete) return true;
      if (round === MAX_ROUNDS || fetchedBytes >= MAX_FETCHED_SHARE * claimedBytes) return false;
      if (!(await this.describe(signal))) return false;
      if (this.sizes.all > claimedBytes + UNCLAIMED_BYTES) return false;
    }
  }

  /** Waits for all requests even after a failure, because their values must be released. */
  private async fetchGroup(group: readonly Wanted[]): Promise<void> {
    const outcomes = await Promise.all(group.map((wanted) => this.fetch(wanted)));
    let failure: DcacheError | undefined;
    for (const [i, outcome] of outcomes.entries()) {
      const wanted = group[i]!;
      if (outcome instanceof DcacheError) {
        // These two mean that the key has changed.
        if (outcome.code !== 'WRONG_TYPE' && outcome.code !== 'VALUE_TOO_LARGE') failure ??= outcome;
      } else if (outcome.type === 'get' && outcome.version === wanted.version)
        wanted.value = outcome.value ?? undefined;
      else if (outcome.type === 'pinned' && outcome.version === wanted.version)
        wanted.value = { type: 'pinned', value: outcome.value };
      else releaseReply(outcome);
    }
    if (failure !== undefined) throw failure;
    for (const wanted of group) {
      const pinned = wanted.value instanceof Uint8Array ? undefined : wanted.value?.value;
      // I120 d. The reply would otherwise copy all its small values in one step.
      if (pinned !== undefined && (pinned.bytes <= LIMITS.largeValueBytes || mustCopy(pinned)))
        wanted.value = await inSlices(joined(pinned));
    }
  }

  private fetch({ key, version, bytes }: Wanted): Promise<Outcome> {
    const { node, authContext } = this.client;
    const send = (request: GetRequest): Promise<Outcome> => this.ask(request).catch(asDcacheError);
    const claimed: GetRequest = { type: 'get', key, pin: true, ifLarge: 'claimed' };
    // A small value may have been replaced by a large one, for which there is no claim.
    const request: GetRequest =
      bytes > LIMITS.largeValueBytes ? claimed : { type: 'get', key, pin: true, ifLarge: 'describe' };
    const known = node.service.tryFastRead(authContext, request, false);
    if (known !== undefined) return Promise.resolve(known);
    // A congested link describes small values too.
    return send(request).then((outcome) =>
      !(outcome instanceof DcacheError) && outcome.type === 'inspect' && outcome.version === version
        ? send(claimed)
        : outcome,
    );
  }

  /**
   * Returns false if some node does not know the command.
   * @param signal Given if the read has its turn and its claim.
   */
  private async describe(signal?: AbortSignal): Promise<boolean> {
    const { client, keys } = this;
    await client.node.service.untilCaughtUp();
    if (!client.node.service.features.describedValues) return false;
    const named = routingKeys(keys);
    const list: CommandList = { watched: [], commands: [[fromLatin1(DESCRIBE_VALUES.name), ...keys]], protocol: 2 };
    const tiers = {
      oneStep: (ask: Ask) => tryOneStep(ask, named, { program: encodeCommands(list), readsOnly: true }),
      staged: (ask: Ask) =>
        signal === undefined
          ? sendStaged(client, ask, named, list, true)
          : sendClaimed(client, ask, named, list, true, signal),
    };
    const result = await escalate(
      tiers,
      this.ask,
      firstTier(client, { items: keys.length, bytes: argumentBytes(keys) }),
    );
    const reply = extractReply(await inSlices(decodeRepliesPaced(result)));
    if (isError(reply)) throw new CommandError(errorText(reply.bytes));
    await inSlices(this.adopt(await inSlices(decodeDescriptions(reply.bytes))));
    return true;
  }

  /** Replaces the description, and keeps the values whose versions are unchanged. */
  private *adopt(found: readonly FoundValue[]): Paced<void> {
    const sizes = { all: 0, included: 0, largest: 0 };
    let i = 0;
    const entries = yield* mapPaced(found, (now): Entry => {
      const [key, before] = [this.keys[i]!, this.entries[i++]];
      const isUnchanged = typeof now === 'object' && typeof before === 'object' && before.version === now.version;
      if (before !== undefined && !isUnchanged) dropValue(before);
      if (typeof now === 'string') return now;
      const { version, bytes, content } = now;
      sizes.all += bytes;
      sizes.included += content?.length ?? 0;
      sizes.largest = Math.max(sizes.largest, bytes);
      return { key, version, bytes, value: content ?? (isUnchanged ? before.value : undefined) };
    });
    [this.entries, this.sizes] = [entries, sizes];
    if (sizes.all > LIMITS.maxGatheredBytes)
      throw limitError(`would return ${sizes.all} bytes, more than ${LIMITS.maxGatheredBytes}`);
  }
}

function isLacking({ value }: Wanted): boolean {
  return value === undefined;
}

function dropValue(entry: Entry): void {
  if (typeof entry === 'string') return;
  releaseRedisReply(entry.value ?? null);
  entry.value = undefined;
}
