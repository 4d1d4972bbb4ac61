/** Sends the call of a script to the node that owns its keys, and publishes its messages. */
import { assert } from '../../../base/assert.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Script } from '../../../core/store/requests.js';
import { mayUseChannel } from '../../../net/protocols/pubsub/rights.js';
import type { Ask } from '../../../service/ask.js';
import type { RedisClient } from '../../client/redis-client.js';
import { CommandError, crossSlot } from '../../definition/command.js';
import { failureReply } from '../../definition/error-replies.js';
import { executeScript } from '../../exec/atomic-program.js';
import { runBatched } from '../../exec/command-batch.js';
import { firstTier, canBeAtomic } from '../../exec/plan-route.js';
import { buildLists, type KeyListRequest, requestedLists } from '../../executor/key-lists.js';
import { encodeProgram } from '../../program/program.js';
import { splitMessages } from '../../program/published.js';
import { errorReply, isEncoded, type Reply } from '../../resp/replies.js';
import { type KeylessOutcome, runKeylessSliced, tryRunKeyless } from '../../scripts/keyless-run.js';
import { CHANNEL_NOT_ALLOWED } from '../server/pubsub-commands.js';
import { type Call, scriptInfoOf, type ListedKeys, scopeOf } from './script-call.js';

/** @param ask Given if the call has already passed the connection's ordering. */
export async function runCall(call: Call, text: Buffer, ask?: Ask): Promise<Reply> {
  // A script that may publish is ordered like PUBLISH: after the connection's earlier requests, and before its later
  // ones.
  if (ask === undefined && scriptInfoOf(text).mayPublish)
    return call.client.requests.runAsBarrier((askNow) => runCall(call, text, askNow));
  try {
    return await publishAndReply(call.client, await execute(call, text, ask));
  } catch (error) {
    return failureReply(error, !call.readsOnly);
  }
}

/** Sends on the messages that a script has published, and returns its reply. */
export async function publishAndReply(client: RedisClient, encodedReply: Uint8Array): Promise<Reply> {
  const { reply, messages } = splitMessages(encodedReply);
  const sent: Promise<number>[] = [];
  for (const { isSharded, channel, data } of messages) {
    if (!mayUseChannel(client.authContext, channel)) return errorReply(CHANNEL_NOT_ALLOWED);
    sent.push(client.node.pubSub.publish(isSharded, channel, data));
  }
  // As with PUBLISH, the messages are sent before the reply.
  if (sent.length > 0) await Promise.all(sent);
  return { type: 'encoded', bytes: reply };
}

/** @param keyless The outcome of a time-sliced run without keys, if there was one. */
async function execute(call: Call, text: Buffer, ask?: Ask, keyless?: KeylessOutcome): Promise<Uint8Array> {
  const { client, keys, args, readsOnly } = call;
  const { owners, service, scripts } = client.node;
  const scope = scopeOf(call);
  const { protocol } = client;
  const { digest, mayPublish } = scriptInfoOf(text);
  const scriptWith = (sent: Uint8Array): Script => {
    const program = service.features.scriptScopes
      ? { text: sent, args, protocol, mayPublish, scope }
      : { text: sent, args, protocol, mayPublish };
    return { program: encodeProgram(program), readsOnly };
  };
  const key = keys[0] ?? keyless ?? tryRunKeyless(scripts.engine, scriptWith(text), service.features.stagedBatches);
  if (key === undefined) {
    const sliced = async (askNow: Ask): Promise<Uint8Array> =>
      execute(call, text, askNow, await runKeylessSliced(scripts.engine, scriptWith(text)));
    return ask === undefined ? client.requests.runAsBarrier(sliced) : sliced(ask);
  }
  if (!(key instanceof Uint8Array)) return rerunWithKeyLists(call, text, key.encodedReply, ask);
  if (!canBeAtomic(client, keys)) throw crossSlot(owners);
  const named = keys.length === 0 ? [key] : keys;
  const runUnbatched = async (askNow: Ask, whole: Script): Promise<Uint8Array> => {
    const encodedReply = await executeScript(client, askNow, named, whole);
    return rerunWithKeyLists(call, text, encodedReply, askNow);
  };
  if (ask !== undefined) return runUnbatched(ask, scriptWith(text));
  const script = scriptWith(digest === '' ? text : EMPTY_BYTES);
  const reply = await runBatched(client, {
    keys: named,
    usesOneKey: keys.length === 1 && (!service.features.scriptScopes || scripts.plain.has(text)),
    kind: readsOnly ? 'read' : 'data',
    words: args.length,
    bytes: script.program.length,
    tier: firstTier(client, { items: named.length, bytes: script.program.length }),
    digest,
    script: () => script,
    replyOf: (bytes) => ({ type: 'encoded', bytes }),
    runUnbatched: async (askNow) => ({
      type: 'encoded',
      bytes: await runUnbatched(askNow, digest === '' ? script : scriptWith(text)),
    }),
  });
  assert(isEncoded(reply), 'the result of a script is encoded');
  return reply.bytes;
}

/**
 * The maximum number of runs of a script. Each run may request new key lists based on what it found in earlier ones.
 */
const MAX_RUNS = 16;

/** Returns `encodedReply`, unless the script must run again with the key lists that it requested. */
function rerunWithKeyLists(
  call: Call,
  text: Buffer,
  encodedReply: Uint8Array,
  ask?: Ask,
): Uint8Array | Promise<Uint8Array> {
  const wanted = requestedLists(encodedReply);
  if (wanted === undefined) return encodedReply;
  const again = async (askNow: Ask): Promise<Uint8Array> =>
    execute({ ...call, listed: await listKeys(call.client, wanted, call.listed) }, text, askNow);
  return ask === undefined ? call.client.requests.runAsBarrier(again) : again(ask);
}

/** Returns the key lists for the next run of a program. */
export async function listKeys(
  client: RedisClient,
  wanted: readonly KeyListRequest[],
  { lists, runs }: ListedKeys = { lists: [], runs: 0 },
): Promise<ListedKeys> {
  if (runs === MAX_RUNS)
    throw new CommandError('ERR the script keeps calling KEYS with new patterns; nothing was changed');
  const { features } = client.node.service;
  return {
    lists: await buildLists(lists, wanted, (database, prefix) => client.keys(database, prefix), features),
    runs: runs + 1,
  };
}
