/**
 * Sends a program as a staged batch (docs/internals/staged-batches.md). The request names only the first key, so the RPC
 * server checks only that key and the user's role. This module checks the other keys.
 */
import { LIMITS } from '../../base/limits.js';
import { forEachPaced, ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { checkKey } from '../../protocol/request-checks.js';
import { asStagedProgram } from '../../protocol/staged-program.js';
import type { Ask } from '../../service/ask.js';
import type { RedisClient } from '../client/redis-client.js';
import { listedSlots, ownSlots, scannedSlots } from '../client/slot-owners.js';
import { encodeClientScope, splitFlushed } from '../program/client-scope.js';
import { type CommandList, isTooLargeResult, pendingCommands } from '../program/program.js';
import { sendProgram } from './program-request.js';
import { limitError, limitRefusal } from './unit-size.js';

/** The size of a reply is not known in advance. This also limits how many staged requests a node has in flight. */
const EXPECTED_REPLY_BYTES = 4 * 1024 * 1024;

/**
 * Returns the program's encoded result.
 * @param keys All declared and watched keys: at least one.
 * @param mayBeAbandoned Whether nothing but the reply depends on the result (I68 j).
 * @throws DcacheError VALUE_TOO_LARGE above the limits.
 */
export async function sendStaged(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  program: Uint8Array | CommandList,
  readsOnly: boolean,
  mayBeAbandoned = readsOnly,
): Promise<Uint8Array> {
  const { connection, memory } = client;
  const claimAndSend = (signal?: AbortSignal): Promise<Uint8Array> => {
    const send = (): Promise<Uint8Array> => sendClaimed(client, ask, keys, program, readsOnly, signal);
    return memory.forReply(EXPECTED_REPLY_BYTES, client.wait === undefined, send, { bytesOf: ({ length }) => length });
  };
  // If a watched key has changed, the reply is null.
  const mayOpenReply = program instanceof Uint8Array || program.watched.length === 0;
  const encodedReply = await client.inTurn(() =>
    mayBeAbandoned ? connection.whileWanted(claimAndSend, mayOpenReply) : claimAndSend(),
  );
  const { flushed, result } = splitFlushed(encodedReply);
  if (flushed.length > 0) await client.node.service.finishFlush(client.authContext, flushed);
  return result;
}

/** The part of `sendStaged` that follows the turn and the claim for the reply. */
export async function sendClaimed(
  client: RedisClient,
  ask: Ask,
  keys: readonly Uint8Array[],
  program: Uint8Array | CommandList,
  readsOnly: boolean,
  signal: AbortSignal | undefined,
): Promise<Uint8Array> {
  signal?.throwIfAborted();
  await client.node.service.untilCaughtUp();
  const staged = await inSlices(checkAndEncode(client, keys, program));
  const encodedReply = await sendProgram(ask, keys.slice(0, 1), {
    program: staged,
    readsOnly,
    namedKeys: keys,
    signal,
  });
  if (isTooLargeResult(encodedReply))
    throw limitError(`would read, write or return more than ${LIMITS.maxAtomicBytes} bytes`);
  return encodedReply;
}

function scopeOf({ node: { service, owners }, authContext, scannedAtMs }: RedisClient): Uint8Array | undefined {
  if (!service.features.databaseLocks) return undefined;
  const slots = owners && {
    own: ownSlots(owners),
    listed: listedSlots(owners),
    scanned: scannedSlots(owners, scannedAtMs),
  };
  return encodeClientScope({ prefixes: authContext.user?.prefixes ?? [], slots });
}

function* checkAndEncode(
  client: RedisClient,
  keys: readonly Uint8Array[],
  program: Uint8Array | CommandList,
): Paced<Uint8Array> {
  const { authContext } = client;
  const isEncoded = program instanceof Uint8Array;
  let bytes = isEncoded ? program.length : 0;
  let count = 0;
  for (const words of isEncoded ? [] : program.commands) {
    // The first word is the name of the command.
    for (let i = 1; i < words.length; i++) {
      bytes += words[i]?.length ?? 0;
      if (++count % ITEMS_PER_SLICE === 0) yield;
    }
  }
  const refusal = limitRefusal(keys.length, bytes);
  if (refusal !== undefined) throw refusal;
  yield* forEachPaced(keys, (key) => {
    checkKey(key);
    authContext.check({ type: 'inspect', key });
  });
  const staged = yield* asStagedProgram(keys, isEncoded ? program : yield* pendingCommands(program), scopeOf(client));
  if (staged.length > LIMITS.maxStagedMessageBytes) throw limitError(`has more than ${LIMITS.maxAtomicBytes} bytes`);
  return staged;
}
