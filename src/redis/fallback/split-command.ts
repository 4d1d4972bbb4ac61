/**
 * Splits a command that names too many elements for one atomic step, such as a ZADD of 100,000 members. The node that was
 * asked sends the same command several times, each with a part of the elements and in their order, so other clients may
 * see the intermediate states.
 */
import { toLatin1 } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { inSlices, yieldIfDue } from '../../base/scheduling/slices.js';
import { arg, type Command, CommandError, type RepeatedElements } from '../definition/command.js';
import { isEncoded, type Reply } from '../resp/replies.js';

/** The limits of a step, which amount to a few milliseconds of work. */
const STEP_ELEMENTS = 1_000;
const STEP_BYTES = LIMITS.maxTransactionBytes / 4;
/** After this many successful steps, a step size that had to be halved doubles again. */
const STEPS_BEFORE_GROWTH = 16;
/** The space that a step needs beside its element, for the pages around it. */
const OVERHEAD_BYTES = 16 * 1024;

/** Runs the command atomically with other arguments. Returns undefined, without any effect, if they are too much. */
export type TryStep = (args: readonly Buffer[]) => Promise<Reply | undefined>;

/**
 * Returns whether the command names several elements.
 * @throws CommandError if its options or the number of its arguments are invalid.
 */
export function isSplittable({ elements }: Command, args: readonly Buffer[]): boolean {
  return elements !== undefined && args.length > elements.start(args) + elements.width;
}

/**
 * Runs the command in steps. Returns undefined, without any effect, if even its first element is too much.
 * @throws DcacheError OUTCOME_UNKNOWN if a step other than the first fails.
 */
export async function runSplit(
  elements: RepeatedElements,
  args: readonly Buffer[],
  tryStep: TryStep,
): Promise<Reply | undefined> {
  const { width } = elements;
  const start = elements.start(args);
  const fixed = args.slice(0, start);
  await inSlices(checkAll(elements, args, start));
  let [size, successes] = [STEP_ELEMENTS, 0];
  let total: Reply = 0;
  for (let from = start; from < args.length;) {
    // A node that is alone answers without returning to the event loop.
    await yieldIfDue();
    const end = endOfStep(args, from, width, size);
    const partialError = (reason: string, cause?: unknown): DcacheError => {
      const done = `only the first ${(from - start) / width} of ${(args.length - start) / width} elements`;
      return new DcacheError('OUTCOME_UNKNOWN', `${done} are known to have been processed (${reason})`, { cause });
    };
    const reply = await tryStep(fixed.concat(args.slice(from, end))).catch((error: unknown) => {
      throw from === start ? error : partialError(asDcacheError(error).message, error);
    });
    if (reply === undefined && end - from > width) {
      [size, successes] = [Math.ceil((end - from) / width / 2), 0];
      continue;
    }
    const text = reply !== undefined && isEncoded(reply) ? toLatin1(reply.bytes).trimEnd() : '';
    if (reply === undefined || text.startsWith('-')) {
      if (from === start) return reply;
      throw partialError(reply === undefined ? 'the next one is too large' : text.slice(1));
    }
    const value = text.startsWith(':') ? Number(text.slice(1)) : reply;
    if (elements.reply === 'last' || typeof value !== 'number' || typeof total !== 'number') total = value;
    else total = elements.reply === 'sum' ? total + value : Math.max(total, value);
    from = end;
    if (++successes % STEPS_BEFORE_GROWTH === 0) size = Math.min(2 * size, STEP_ELEMENTS);
  }
  return total;
}

/** Finds what would make a later step fail, so that the command is refused before anything is written. */
function* checkAll(elements: RepeatedElements, args: readonly Buffer[], start: number): Paced<void> {
  const { width, check } = elements;
  const max = LIMITS.maxFieldBytes - OVERHEAD_BYTES;
  for (let at = start, count = 1; at < args.length; at += width, count++) {
    check?.(args, at);
    const bytes = elementBytes(args, at, width);
    if (bytes > max) {
      throw new CommandError(`ERR an element has ${bytes} bytes, at most ${max} are allowed; nothing was changed`);
    }
    if (count % ITEMS_PER_SLICE === 0) yield;
  }
}

/** Returns the end of the step that begins at `from`. It has at least one element and at most `size`. */
function endOfStep(args: readonly Buffer[], from: number, width: number, size: number): number {
  const last = Math.min(args.length, from + size * width);
  let bytes = elementBytes(args, from, width);
  let end = from + width;
  while (end < last && (bytes += elementBytes(args, end, width)) <= STEP_BYTES) end += width;
  return end;
}

function elementBytes(args: readonly Buffer[], at: number, width: number): number {
  let bytes = 0;
  for (let i = at; i < at + width; i++) bytes += arg(args, i).length;
  return bytes;
}
