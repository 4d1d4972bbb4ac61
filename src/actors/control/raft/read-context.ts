/**
 * The name of a read question as Raft carries it: the life of the process that asked, and its ticket. Tickets begin anew with
 * each life, and a late answer to an earlier one may name an index from before what was acknowledged since.
 */
import { copyBytes } from '../../../base/bytes.js';

/** Each read passes here, and memory of its own would cost more than the rest. */
const NUMBERS = new Float64Array(2);
const BYTES = new Uint8Array(NUMBERS.buffer);

export function encodeReadContext(incarnation: number, ticket: number): Uint8Array {
  NUMBERS[0] = incarnation;
  NUMBERS[1] = ticket;
  return copyBytes(BYTES);
}

/** The ticket, undefined when the question was not asked by this life. */
export function ticketOfReadContext(context: Uint8Array, incarnation: number): number | undefined {
  if (context.length !== 2 * Float64Array.BYTES_PER_ELEMENT) return undefined;
  BYTES.set(context);
  return NUMBERS[0] === incarnation ? NUMBERS[1] : undefined;
}

/**
 * The name of a question by which a leader finds out that a quorum still follows it (I4(b)). Longer than that of a client's
 * read, so that neither is ever taken for the other.
 */
export function encodeContactContext(incarnation: number, term: number, sequence: number): Uint8Array {
  return new Uint8Array(Float64Array.of(incarnation, term, sequence).buffer);
}

/** The sequence, undefined when it is no such question, or one of another life or leadership. */
export function sequenceOfContactContext(context: Uint8Array, incarnation: number, term: number): number | undefined {
  if (context.length !== 3 * Float64Array.BYTES_PER_ELEMENT) return undefined;
  const [asker, askedIn, sequence] = new Float64Array(copyBytes(context).buffer);
  return asker === incarnation && askedIn === term ? sequence : undefined;
}

/** The name of the question how far a process that has just begun has to catch up. Shorter than the others. */
export function encodeCatchUpContext(incarnation: number): Uint8Array {
  return new Uint8Array(Float64Array.of(incarnation).buffer);
}

/** Whether it is that question, asked by this life. */
export function isCatchUpContext(context: Uint8Array, incarnation: number): boolean {
  if (context.length !== Float64Array.BYTES_PER_ELEMENT) return false;
  return new Float64Array(copyBytes(context).buffer)[0] === incarnation;
}
