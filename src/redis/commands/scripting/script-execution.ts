/** Sends the call of a script to the node that owns its keys, and publishes its messages. */
import { sendStaged } from '../../requests/staged-request.js';
import { tryOneStep, withoutReports } from '../../requests/program-request.js';
import { LazyScript } from '../../program/program.js';
import { escalate, type Tiers } from '../../exec/atomic-program.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { mayUseChannel } from '../../../net/protocols/pubsub/rights.js';
import type { Ask } from '../../../service/ask.js';
import type { RedisClient } from '../../client/redis-client.js';
import { commandFailure } from '../../exec/command-request.js';
import { runBatched, type BatchedCall } from '../../exec/command-batch.js';
import { firstTier, type Tier } from '../../exec/plan-route.js';
import { splitMessages, hasMessages } from '../../program/published.js';
import { errorReply, isEncoded, type Reply } from '../../resp/replies.js';
import { type KeylessOutcome, runKeylessSliced, tryRunKeyless } from '../../scripts/keyless-run.js';
import { CHANNEL_NOT_ALLOWED } from '../server/pubsub-commands.js';
import { type Call, scriptInfoOf, scopeOf } from './script-call.js';

/** @param ask Given if the call has already passed the connection's ordering. */
export function runCall(call: Call, text: Buffer, ask?: Ask): Promise<Reply> {
  // A script that publishes is ordered like PUBLISH: after the connection's earlier requests, and before its later ones.
  // One that computes the command's name is not plain (plain-scripts.ts), and so has that order anyway.
  if (ask === undefined && scriptInfoOf(text).namesPublish)
    return call.client.requests.runAsBarrier((askNow) => runCall(call, text, askNow));
  const onFailure = (error: unknown): Reply => commandFailure(call.client, undefined, error, !call.readsOnly);
  const onResult = (result: Reply): Reply | Promise<Reply> =>
    isEncoded(result) && hasMessages(result.bytes)
      ? publishAndReply(call.client, result.bytes).catch(onFailure)
      : result;
  try {
    return execute(call, text, ask).then(onResult, onFailure);
  } catch (error) {
    return Promise.resolve(onFailure(error));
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

/**
 * Resolves with the result, which still has its messages if it ran in a batch.
 * @param keys The keys that route the call: the declared ones, or else the first that the script has used.
 */
function execute(call: Call, text: Buffer, ask?: Ask, keys: readonly Uint8Array[] = call.keys): Promise<Reply> {
  const { client } = call;
  if (keys.length === 0) return executeKeyless(call, text, ask);
  const routed = new RoutedCall(call, text, keys);
  return ask === undefined ? runBatched(client, routed) : routed.runUnbatched(ask);
}

/** Runs a script without declared keys on this node, until it uses a key. */
async function executeKeyless(call: Call, text: Buffer, ask?: Ask): Promise<Reply> {
  const { scripts } = call.client.node;
  const script = scriptOf(call, text);
  const proceed = (outcome: KeylessOutcome, askNow?: Ask): Reply | Promise<Reply> =>
    outcome instanceof Uint8Array
      ? execute(call, text, askNow, [outcome])
      : finishRun(call, withoutReports(outcome.encodedReply), askNow);
  const outcome = tryRunKeyless(scripts.engine, script);
  if (outcome !== undefined) return proceed(outcome, ask);
  const sliced = async (askNow: Ask): Promise<Reply> => proceed(await runKeylessSliced(scripts.engine, script), askNow);
  return ask === undefined ? call.client.requests.runAsBarrier(sliced) : sliced(ask);
}

/** @param text The text, or nothing if the script is named by its digest. */
function scriptOf(call: Call, text: Uint8Array): LazyScript {
  const { client, args, readsOnly } = call;
  return new LazyScript({ text, args, protocol: client.protocol, mayPublish: true, scope: scopeOf(call) }, readsOnly);
}

/** A script on its way to the node that owns its keys. */
class RoutedCall implements BatchedCall, Tiers<Uint8Array> {
  readonly keys: readonly Uint8Array[];
  readonly usesOneKey: boolean;
  readonly kind: BatchedCall['kind'];
  readonly words: number;
  readonly bytes: number;
  readonly tier: Tier;
  readonly digest: string;
  private readonly call: Call;
  private readonly text: Buffer;
  /** It lacks a text that has a digest, until it runs outside a batch. */
  private sent: LazyScript;

  constructor(call: Call, text: Buffer, keys: readonly Uint8Array[]) {
    this.call = call;
    this.text = text;
    this.keys = keys;
    this.digest = scriptInfoOf(text).digest;
    this.sent = scriptOf(call, this.digest === '' ? text : EMPTY_BYTES);
    this.usesOneKey = call.keys.length === 1 && call.client.node.scripts.plain.has(text);
    this.kind = call.readsOnly ? 'read' : 'data';
    this.words = call.args.length;
    this.bytes = this.sent.bytes;
    this.tier = firstTier(call.client, { items: keys.length, bytes: this.bytes });
  }

  script(): LazyScript {
    return this.sent;
  }

  replyOf(bytes: Uint8Array): Reply {
    return { type: 'encoded', bytes };
  }

  runUnbatched(ask: Ask): Promise<Reply> {
    const { call, text, keys } = this;
    if (this.digest !== '') this.sent = new LazyScript({ ...this.sent.decoded, text }, call.readsOnly);
    const tier = firstTier(call.client, { items: keys.length, bytes: this.sent.bytes });
    return escalate(this, ask, tier).then((encodedReply) => finishRun(call, encodedReply, ask));
  }

  oneStep(ask: Ask): Promise<Uint8Array | undefined> {
    return tryOneStep(ask, this.keys, this.sent);
  }

  staged(ask: Ask): Promise<Uint8Array> {
    return sendStaged(this.call.client, ask, this.keys, this.sent.program, this.sent.readsOnly);
  }
}

/** Publishes the messages and returns the reply. */
function finishRun({ client }: Call, encodedReply: Uint8Array, ask?: Ask): Reply | Promise<Reply> {
  if (!hasMessages(encodedReply)) return { type: 'encoded', bytes: encodedReply };
  const publish = (): Promise<Reply> => publishAndReply(client, encodedReply);
  return ask === undefined ? client.requests.runAsBarrier(publish) : publish();
}
