/**
 * What a command asks the store about single keys, and how the answers are told: so that it can be carried out by itself, or as a part of a
 * transaction.
 */
import { DcacheError } from '../../base/errors.js';
import type { KeyReply, KeyRequest, SeenKey } from '../../store/requests.js';
import type { DeliveryQuota } from './delivery-quota.js';
import type { Paced } from './pacing.js';
import type { Reply } from '../resp/replies.js';

export type KeyAnswer = Exclude<KeyReply, { readonly type: 'rejected' }>;
type AnswerTo<Type extends KeyRequest['type']> = Extract<KeyAnswer, { readonly type: Type }>;

/** Also what a course is answered to a pause. */
export const NOTHING: KeyAnswer = { type: 'get', value: null, version: 0 };

export interface Plan {
  readonly requests: readonly KeyRequest[];
  /** @param answers in the order of the requests. May throw a CommandError. */
  readonly toReply: (answers: readonly KeyAnswer[]) => Reply;
  /** Redis' words for a refusal; undefined: none of its own. */
  readonly refused?: ((error: DcacheError) => Error | undefined) | undefined;
  /** Gets, for which a key that holds a hash is a missing one. */
  readonly passesHashes?: true;
  /** The requests are about one key and one transaction. Where a key is not as it was seen, nothing is done, and `otherwise` throws. */
  readonly atOnce?: { readonly unchanged: readonly SeenKey[]; readonly otherwise: () => never };
}

/** What a transaction has answered to the requests of a plan. Throws for one that was refused. */
export function toReplies({ toReply, refused, passesHashes }: Plan, replies: readonly KeyReply[]): Reply {
  const answers = replies.map((reply) => {
    if (reply.type !== 'rejected') return reply;
    if (passesHashes === true && reply.code === 'WRONG_TYPE') return NOTHING;
    const error = new DcacheError(reply.code, reply.message);
    throw refused?.(error) ?? error;
  });
  return toReply(answers);
}

/** Of one request. */
export function ask<Type extends KeyRequest['type']>(
  request: Extract<KeyRequest, { readonly type: Type }>,
  toReply: (answer: AnswerTo<Type>) => Reply,
  refused?: Plan['refused'],
): Plan {
  // A request is answered in kind.
  return { requests: [request], toReply: ([answer]) => toReply(answer as AnswerTo<Type>), refused };
}

/** The same for each of several keys. */
export function askEach<Type extends KeyRequest['type']>(
  requests: readonly Extract<KeyRequest, { readonly type: Type }>[],
  toReply: (answers: readonly AnswerTo<Type>[]) => Reply,
): Plan {
  return { requests, toReply: (answers) => toReply(answers as AnswerTo<Type>[]) };
}

/**
 * What a command asks of single keys that is decided by what it has been answered before. Its reply is what it returns. May throw a CommandError.
 * Undefined is no request, but a pause (pacing.ts).
 */
export type CommandHandler = Generator<KeyRequest | undefined, Reply, KeyAnswer>;

/** What a course needs to know of the program that it is a part of. */
export interface HandlerContext {
  readonly quota: Pick<DeliveryQuota, 'grant'>;
  /** Whether the cluster version allows the stored form of streams that has indexed groups and a content stamp. */
  readonly indexesGroups: boolean;
}

/** One request of a course. */
export function* asked<Type extends KeyRequest['type']>(
  request: Extract<KeyRequest, { readonly type: Type }>,
): Generator<KeyRequest, AnswerTo<Type>, KeyAnswer> {
  // A request is answered in kind.
  return (yield request) as AnswerTo<Type>;
}

/** Goes a course to its end, where its keys are at hand. */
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

/** Between two pauses: some milliseconds. A request counts as a page. */
const BYTES_A_PIECE = 128 * 1024;
const REQUEST_BYTES = 1024;

/** The same in several turns. */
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
