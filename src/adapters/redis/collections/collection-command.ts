/** Commands about collections that are decided where their keys are (plan.ts), by themselves as well as in scripts and transactions. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { KvAnswer } from '../../../service/ask.js';
import type { Collection } from '../../../store/collection.js';
import { FieldCursor } from '../../../store/hashes/fields.js';
import { encodeValues } from '../../../store/hashes/hash-answers.js';
import { isWrite } from '../../../store/requests.js';
import { type Command, CommandError, type CommandGroup, crossSlot, ONE_KEY } from '../command.js';
import { carryOutAtOnce } from '../commands-at-once.js';
import type { Course, KeyAnswer } from '../plan.js';
import { keysAmong } from '../keys-among.js';
import type { RedisClient } from '../redis-client.js';
import type { Reply } from '../replies.js';

export type CourseRow = Omit<Command, 'group' | 'keys' | 'run' | 'plan' | 'course'> &
  Partial<Pick<Command, 'keys' | 'run'>> & { readonly course: (args: readonly Buffer[]) => Course };

export function courseCommand(group: CommandGroup, row: CourseRow): Command {
  const command: Command = {
    keys: ONE_KEY,
    run: (client, args) => runCourse(client, command, args),
    ...row,
    group,
  };
  return command;
}

export class TooLargeForOneStep extends CommandError {
  constructor() {
    const most = LIMITS.maxTransactionBytes;
    super(`ERR the command would read or write more than ${most} bytes in one step; nothing is done`);
  }
}

/** Nothing is done, since others have waited longer for what there is. */
export const YIELDED: Reply = { type: 'no-array' };

/**
 * In one step. What only reads may be about keys that are apart: then they are read one after the other.
 * @param yields keys from which it takes nothing that others wait for
 */
export async function runCourse(
  client: RedisClient,
  command: Command,
  args: readonly Buffer[],
  yields?: readonly Buffer[],
): Promise<Reply> {
  const keys = keysAmong(command, args);
  const readsOnly = !command.flags.includes('write');
  const { requests, node } = client;
  // It will say what is wrong with its words.
  if (keys.length === 0 && command.course !== undefined) return oneByOne(client, command.course(args));
  if (!node.service.areTogether(keys)) {
    if (!readsOnly || command.course === undefined) throw crossSlot(node.owners);
    return oneByOne(client, command.course(args));
  }
  const list = { watched: [], yields, commands: [[Buffer.from(command.name), ...args]], readsOnly };
  const answer =
    keys.length === 1
      ? await carryOutAtOnce(client, (request) => requests.execute(request), keys, list)
      : await requests.alone((ask) => carryOutAtOnce(client, ask, keys, list));
  if (answer === 'tooLarge') {
    if (readsOnly && command.course !== undefined) return oneByOne(client, command.course(args));
    throw new TooLargeForOneStep();
  }
  if (answer === 'changed' && yields !== undefined) return YIELDED;
  if (answer === 'changed') throw new DcacheError('INTERNAL', 'nothing was watched, and something has changed');
  return { type: 'written', bytes: 'refused' in answer ? answer.refused : (answer[0] ?? Buffer.alloc(0)) };
}

/** A few milliseconds of work: others have their turn then. */
const PAGES_A_TURN = 100;
const FIELDS_A_TURN = 5_000;

/** Others may change something in between. Fields are those that a key has when the first of them is asked for: pages of an order belong together. */
export async function oneByOne({ requests }: RedisClient, course: Course): Promise<Reply> {
  const known = new Map<string, ReadonlyMap<string, Uint8Array>>();
  let pages = 0;
  let next = course.next();
  while (next.done !== true) {
    const request = next.value;
    if (request.type !== 'get' || request.hash?.type !== 'fields') {
      if (isWrite(request)) known.delete(toLatin1(request.key));
      const answer: KvAnswer = await requests.execute(request);
      next = course.next(answer as KeyAnswer); // a request is answered in kind
      continue;
    }
    const { names, of } = request.hash;
    const key = toLatin1(request.key);
    const fields = known.get(key) ?? (await readFields(requests, request.key, of));
    known.set(key, fields);
    const value = encodeValues(names.map((name) => fields.get(toLatin1(name))));
    next = course.next({ type: 'get', value, version: 0 });
    if (++pages % PAGES_A_TURN === 0) await nextTurn();
  }
  return next.value;
}

/** By name, in Latin-1. */
async function readFields(
  requests: RedisClient['requests'],
  key: Uint8Array,
  of: Collection | undefined,
): Promise<ReadonlyMap<string, Uint8Array>> {
  const answer = await requests.execute({ type: 'get', key, hash: { type: 'all', ...(of && { of }) } });
  const fields = new Map<string, Uint8Array>();
  const cursor = new FieldCursor((answer.type === 'get' && answer.value) || EMPTY_BYTES);
  while (cursor.next()) {
    fields.set(toLatin1(cursor.name), cursor.value);
    if (fields.size % FIELDS_A_TURN === 0) await nextTurn();
  }
  return fields;
}
