/**
 * Describes a command as requests to the store for individual keys plus a function that builds the reply, so that it
 * can run standalone or as part of a transaction.
 */
import { DcacheError } from '../../base/errors.js';
import type { KeyReply, KeyRequest, SeenKey } from '../../store/requests.js';
import type { DeliveryQuota } from './delivery-quota.js';
import type { Paced } from './pacing.js';
import type { Reply } from '../resp/replies.js';

export type KeyAnswer = Exclude<KeyReply, { readonly type: 'rejected' }>;
type AnswerTo<Type extends KeyRequest['type']> = Extract<KeyAnswer, { readonly type: Type }>;

/** The result for a missing key. A handler also receives it after a pause. */
export const NOTHING: KeyAnswer = { type: 'get', value: null, version: 0 };

export interface Plan {
  readonly requests: readonly KeyRequest[];
  /**
   * Builds the reply. May throw a CommandError.
   * @param answers The results, in the order of the requests.
   */
  readonly toReply: (answers: readonly KeyAnswer[]) => Reply;
  /** Converts a store error into Redis's error, or returns undefined if there is no specific one. */
  readonly refused?: ((error: DcacheError) => Error | undefined) | undefined;
  /** Marks gets that treat a key that holds a hash as missing. */
  readonly passesHashes?: true;
  /**
   * Runs the requests, which concern one key, as one transaction. If a key in `unchanged` has changed, nothing is
   * applied and `otherwise` throws.
   */
  readonly atOnce?: { readonly unchanged: readonly SeenKey[]; readonly otherwise: () => never };
}

/** Builds a plan's reply from a transaction's results for its requests. Throws if one was refused. */
export function toReplies({ toReply, refused, passesHashes }: Plan, replies: readonly KeyReply[]): Reply {
  const answers = replies.map((reply) => {
    if (reply.type !== 'rejected') return reply;
    if (passesHashes === true && reply.code === 'WRONG_TYPE') return NOTHING;
    const error = new DcacheError(reply.code, reply.message);
    throw refused?.(error) ?? error;
  });
  return toReply(answers);
}

/** Builds a plan with one request. */
export function ask<Type extends KeyRequest['type']>(
  request: Extract<KeyRequest, { readonly type: Type }>,
  toReply: (answer: AnswerTo<Type>) => Reply,
  refused?: Plan['refused'],
): Plan {
  // A request is answered in kind.
  return { requests: [request], toReply: ([answer]) => toReply(answer as AnswerTo<Type>), refused };
}

/** Builds a plan with one request for each of several keys. */
export function askEach<Type extends KeyRequest['type']>(
  requests: readonly Extract<KeyRequest, { readonly type: Type }>[],
  toReply: (answers: readonly AnswerTo<Type>[]) => Reply,
): Plan {
  return { requests, toReply: (answers) => toReply(answers as AnswerTo<Type>[]) };
}

/**
 * A command whose requests for individual keys depend on earlier results. It yields requests and returns the reply, and
 * may throw a CommandError. Yielding undefined is a pause, not a request (pacing.ts).
 */
export type CommandHandler = Generator<KeyRequest | undefined, Reply, KeyAnswer>;

/** What a handler needs to know about the program that it is part of. */
export interface HandlerContext {
  readonly quota: Pick<DeliveryQuota, 'grant'>;
  /** Whether the cluster version allows the stored form of streams that has indexed groups and a content stamp. */
  readonly indexesGroups: boolean;
}

/** Makes one request from a handler. */
export function* asked<Type extends KeyRequest['type']>(
  request: Extract<KeyRequest, { readonly type: Type }>,
): Generator<KeyRequest, AnswerTo<Type>, KeyAnswer> {
  // A request is answered in kind.
  return (yield request) as AnswerTo<Type>;
}

/** Runs a handler to completion on the node that owns its keys. */
export function driveHandler(
  handler: CommandHandler,
  execute: (request: KeyRequest) => KeyReply,
  onPause?: () => void,
): Reply {
  let next = handler.next();
  while (next.done !== true) {
    if (next.value === undefined) onPause?.();
    const reply = next.value === undefined ? NOTHING : execute(next.value);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    next = handler.next(reply);
  }
  return next.value;
}

/** The bytes between two pauses, which take a few milliseconds. Each request counts as one page. */
const BYTES_A_PIECE = 128 * 1024;
const REQUEST_BYTES = 1024;

/** Works like `driveHandler`, in time slices. */
export function* driveHandlerPaced(handler: CommandHandler, execute: (request: KeyRequest) => KeyReply): Paced<Reply> {
  let next = handler.next();
  for (let bytes = 0; next.done !== true;) {
    if (next.value === undefined || bytes >= BYTES_A_PIECE) {
      bytes = 0;
      yield;
    }
    const reply = next.value === undefined ? NOTHING : execute(next.value);
    bytes += REQUEST_BYTES + (reply.type === 'get' ? (reply.value?.length ?? 0) : 0);
    if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    next = handler.next(reply);
  }
  return next.value;
}
