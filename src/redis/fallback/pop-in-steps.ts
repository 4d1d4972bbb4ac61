/**
 * Completes a pop whose count is too large to be atomic: further pops take the rest, and their replies are joined into one. Each element
 * still goes to exactly one client, but other clients can act between two steps.
 */
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import { databaseOf, keyIn } from '../../protocol/databases.js';
import { arg, type Command, integer, word } from '../definition/command.js';
import { textOf } from '../program/program.js';
import type { Reply } from '../resp/replies.js';
import { extractKeys } from '../spec/key-arguments.js';

/** The encoded reply of one pop, and the delivery limit that cut it short (Infinity if none did). */
export interface PopStep {
  readonly reply: Uint8Array;
  readonly limit: number;
}

/** Runs one pop of `key`. Returns undefined if it is refused without any effect. */
export type RunPop = (key: Uint8Array, words: readonly Uint8Array[]) => Promise<PopStep | undefined>;

/** A reply that has elements, split into the parts that are joined. */
interface Popped {
  /** The key name that LMPOP and ZMPOP put in front of the elements. */
  readonly name: Uint8Array | undefined;
  /** Everything before the item count of the array or set of elements. */
  readonly prefix: Uint8Array;
  readonly items: number;
  readonly body: Uint8Array;
}

const MAX_HEADER_BYTES = 32;

/** @param first The step that ran the client's own command and was cut short. */
export async function popInSteps(
  command: Command,
  args: readonly Buffer[],
  first: PopStep,
  run: RunPop,
): Promise<Reply> {
  const includesKey = command.name.endsWith('mpop');
  const head = parsePopReply(first.reply, includesKey);
  assert(head !== undefined, 'a pop that was cut short has elements');
  const keys = extractKeys(command, args);
  const key = head.name === undefined ? arg(keys, 0) : keyIn(databaseOf(arg(keys, 0)), head.name);
  const argsFor = (count: number): readonly Uint8Array[] => {
    const name = Buffer.from(command.name.replace(/^b/, ''));
    if (!includesKey) return [name, key, Buffer.from(String(count))];
    const end = word(args, args.length - 3);
    return [name, Buffer.from('1'), key, ...[end, 'count', String(count)].map((text) => Buffer.from(text))];
  };
  // ZPOPMIN has two items for each element in RESP2.
  const itemsPerElement = head.items / first.limit;
  const bodies = [head.body];
  let { items } = head;
  let { limit } = first;
  let bytes = head.body.length;
  let left = integer(arg(args, args.length - 1)) - limit;
  while (left > 0 && bytes < LIMITS.maxRedisValuesReplyBytes) {
    await yieldIfDue();
    const count = Math.min(left, limit);
    const step = await runUnlessRefused(run, key, argsFor(count));
    const popped = step && parsePopReply(step.reply, includesKey);
    if (step === undefined || popped === undefined) break;
    bodies.push(popped.body);
    items += popped.items;
    bytes += popped.body.length;
    left -= popped.items / itemsPerElement;
    limit = Math.min(limit, step.limit);
    if (popped.items / itemsPerElement < Math.min(count, limit)) break;
  }
  return { type: 'parts', parts: [head.prefix, Buffer.from(`${items}\r\n`), ...bodies] };
}

/** The elements of earlier steps have left the store, so a step that definitely did nothing ends the command instead of failing it. */
async function runUnlessRefused(run: RunPop, key: Uint8Array, words: readonly Uint8Array[]): ReturnType<RunPop> {
  try {
    return await run(key, words);
  } catch (error) {
    if (error instanceof DcacheError && error.outcome === 'not-done') return undefined;
    throw error;
  }
}

/** Returns undefined for a reply without elements: the key is empty by now, or holds another type. */
function parsePopReply(reply: Uint8Array, includesKey: boolean): Popped | undefined {
  const textAt = (at: number): string => textOf(reply.subarray(at, at + MAX_HEADER_BYTES));
  let name: Uint8Array | undefined;
  let start = 0;
  if (includesKey) {
    const [header, length] = /^\*2\r\n\$(\d+)\r\n/.exec(textAt(0)) ?? [];
    if (header === undefined) return undefined;
    name = reply.subarray(header.length, header.length + Number(length));
    start = header.length + name.length + '\r\n'.length;
  }
  const [header, items] = /^[*~]([1-9]\d*)\r\n/.exec(textAt(start)) ?? [];
  if (header === undefined) return undefined;
  const body = reply.subarray(start + header.length);
  return { name, prefix: reply.subarray(0, start + 1), items: Number(items), body };
}
