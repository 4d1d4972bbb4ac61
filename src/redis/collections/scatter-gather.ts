/**
 * Runs a command that cannot execute where its keys are, because they are in different hash slots or it touches too
 * much data. This node requests the keys one after another, so the command is not atomic. Each collection is read at a
 * single point in time, and a stored result is written atomically.
 */
import { assert } from '../../base/assert.js';
import { bytesEqual, EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { LargeMap } from '../../base/large-map.js';
import type { Ask } from '../../service/ask.js';
import { changesTooFast } from '../../service/whole-collections.js';
import type { Collection } from '../../store/collection.js';
import { eachFieldIn, type Field } from '../../store/hashes/fields.js';
import { encodeValues } from '../../store/hashes/hash-answers.js';
import { FOREVER, type KeyRequest } from '../../store/requests.js';
import { joined, writtenInPieces } from '../resp/large-replies.js';
import { forEachPaced, Pace } from '../exec/pacing.js';
import { type CommandHandler, type HandlerContext, type KeyAnswer, NOTHING } from '../exec/plan.js';
import type { Protocol, Reply } from '../resp/replies.js';
import { putCollection } from './put-collection.js';

/** Returns the values of some fields of one collection, in the encoding of hash-answers.ts. */
type FieldSource = (names: readonly Uint8Array[]) => Promise<Uint8Array | null> | Uint8Array;

/**
 * The context of a handler that runs here. Such a handler is not atomic, needs no delivery limit and changes no stream.
 */
export const SCATTER_GATHER_CONTEXT: HandlerContext = { quota: { grant: (wanted) => wanted }, indexesGroups: false };

/**
 * @param ask Sends requests, once it is this command's turn to run.
 * @param handler Must either write nothing, or delete a key and then set all of its fields in one request.
 */
export async function scatterGather(ask: Ask, handler: CommandHandler, protocol: Protocol): Promise<Reply> {
  const sources = new Map<string, FieldSource>();
  let deletion: KeyRequest | undefined;
  const pace = new Pace();
  const answerTo = async (request: KeyRequest): Promise<KeyAnswer> => {
    const { key } = request;
    if (request.type === 'delete') {
      deletion = request;
      return { type: 'delete', deleted: true };
    }
    if (request.type === 'change-hash') {
      const { change } = request;
      assert(change.type === 'set' && deletion !== undefined, 'a result is stored in place of what was there');
      deletion = undefined;
      const version = await putCollection(
        ask,
        key,
        { of: change.of ?? 'hash', fields: change.fields, lifetime: FOREVER },
        [],
      );
      return { type: 'change-hash', count: change.fields.length, value: null, version: version ?? 0 };
    }
    if (deletion !== undefined && bytesEqual(deletion.key, key)) return { type: 'get', value: null, version: 0 };
    const question = request.type === 'get' ? request.hash : undefined;
    // Fields of hashes and sets stand each for itself. A request is answered in kind.
    if (question?.type !== 'fields' || question.of === undefined || ['hash', 'set'].includes(question.of))
      return (await ask(request)) as KeyAnswer;
    const source = sources.get(toLatin1(key)) ?? (await sourceOf(ask, key, question.of, pace));
    sources.set(toLatin1(key), source);
    return { type: 'get', value: await source(question.names), version: 0 };
  };
  let next = handler.next();
  while (next.done !== true) {
    const answer = next.value === undefined ? NOTHING : await answerTo(next.value);
    await pace.pause();
    next = handler.next(answer);
  }
  if (deletion !== undefined) await ask(deletion);
  return pace.through(writtenInPieces(next.value, protocol));
}

/**
 * Returns a source for a collection's fields. The pages of a B-tree must be consistent with each other, so all are read
 * together if they fit in one reply.
 */
async function sourceOf(ask: Ask, key: Uint8Array, of: Collection, pace: Pace): Promise<FieldSource> {
  const found = await ask({ type: 'inspect', key });
  if (found.type === 'inspect' && found.valueBytes > LIMITS.maxValueBytes) {
    return async (names) => {
      const answer = await ask({ type: 'get', key, hash: { type: 'fields', names, of } });
      if (answer.type !== 'get' || answer.version !== found.version) throw changesTooFast(key);
      return answer.value;
    };
  }
  const answer = await ask({ type: 'get', key, hash: { type: 'all', of }, pin: true });
  const all =
    answer.type === 'pinned' ? await pace.through(joined(answer.value)) : answer.type === 'get' && answer.value;
  const fields = new LargeMap<Uint8Array>();
  const take = ({ name, value }: Field): unknown => fields.set(toLatin1(name), value);
  await pace.through(forEachPaced(eachFieldIn(all || EMPTY_BYTES), take));
  return (names) => encodeValues(names.map((name) => fields.get(toLatin1(name))));
}
