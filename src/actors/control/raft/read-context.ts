/**
 * Encodes the context of a Raft read-index request: the incarnation of the requesting process, and its ticket. Tickets
 * restart with each incarnation, and a late reply to an earlier incarnation may carry an index older than writes
 * acknowledged since.
 */
import { copyBytes } from '../../../base/bytes.js';

/** Scratch memory. Every read passes through here, and an allocation would cost more than the rest of the work. */
const NUMBERS = new Float64Array(2);
const BYTES = new Uint8Array(NUMBERS.buffer);

export function encodeReadContext(incarnation: number, ticket: number): Uint8Array {
  NUMBERS[0] = incarnation;
  NUMBERS[1] = ticket;
  return copyBytes(BYTES);
}

/** Returns the ticket, or undefined if this incarnation did not send the request. */
export function ticketOfReadContext(context: Uint8Array, incarnation: number): number | undefined {
  if (context.length !== 2 * Float64Array.BYTES_PER_ELEMENT) return undefined;
  BYTES.set(context);
  return NUMBERS[0] === incarnation ? NUMBERS[1] : undefined;
}

/**
 * Encodes the context of the request by which a leader confirms that a quorum still follows it (I4(b)). It is longer
 * than a client read's context, so the two cannot be confused.
 */
export function encodeContactContext(incarnation: number, term: number, sequence: number): Uint8Array {
  return new Uint8Array(Float64Array.of(incarnation, term, sequence).buffer);
}

/**
 * Returns the sequence number, or undefined if this is another kind of context or is from another incarnation or term.
 */
export function sequenceOfContactContext(context: Uint8Array, incarnation: number, term: number): number | undefined {
  if (context.length !== 3 * Float64Array.BYTES_PER_ELEMENT) return undefined;
  const [requester, requestTerm, sequence] = new Float64Array(copyBytes(context).buffer);
  return requester === incarnation && requestTerm === term ? sequence : undefined;
}

/**
 * Encodes the context of the request by which a newly started process learns how far it must catch up. It is shorter
 * than the other contexts.
 */
export function encodeCatchUpContext(incarnation: number): Uint8Array {
  return new Uint8Array(Float64Array.of(incarnation).buffer);
}

/** Returns whether this is the catch-up context of this incarnation. */
export function isCatchUpContext(context: Uint8Array, incarnation: number): boolean {
  if (context.length !== Float64Array.BYTES_PER_ELEMENT) return false;
  return new Float64Array(copyBytes(context).buffer)[0] === incarnation;
}

/** Encodes the context of a read of the registry. It is padded to be longer than the other contexts. */
export function encodeRegistryContext(incarnation: number, sequence: number): Uint8Array {
  return new Uint8Array(Float64Array.of(incarnation, sequence, 0, 0).buffer);
}

/** Returns the sequence number, or undefined if this is another kind of context or is from another incarnation. */
export function sequenceOfRegistryContext(context: Uint8Array, incarnation: number): number | undefined {
  if (context.length !== 4 * Float64Array.BYTES_PER_ELEMENT) return undefined;
  const [requester, sequence] = new Float64Array(copyBytes(context).buffer);
  return requester === incarnation ? sequence : undefined;
}
