/**
 * Defines proposed membership changes and their encoding in the log. Their effect on a configuration is in
 * configuration.ts.
 *
 * Encoding: one byte for the transition, a varint for the number of changes, and for each change one byte for its type
 * and a varint for the id. The remainder is the caller's context. An empty encoding is the change that leaves a joint
 * configuration.
 */
import { concatBytes, EMPTY_BYTES } from '../../base/bytes.js';

export interface ConfChange {
  readonly type: 'add-voter' | 'add-learner' | 'remove' | 'update';
  /** The node's raft id. `update` changes nothing in the core; it informs the shell of a new address. */
  readonly id: number;
}

/**
 * How a change uses joint consensus:
 * - `auto`: joint only if more than one voter changes, and left automatically;
 * - `joint-implicit`: always joint, and left automatically;
 * - `joint-explicit`: always joint, and left when the shell proposes {@link LEAVE_JOINT}.
 */
export type Transition = 'auto' | 'joint-implicit' | 'joint-explicit';

/** A membership change (Raft thesis, 4.3). All `changes` take effect together. */
export interface ConfChangeV2 {
  readonly transition: Transition;
  readonly changes: readonly ConfChange[];
  /** The shell's data about the change, such as an address. It is opaque to the core. */
  readonly context: Uint8Array;
}

/** The change that leaves a joint configuration. */
export const LEAVE_JOINT: ConfChangeV2 = { transition: 'auto', changes: [], context: EMPTY_BYTES };

/** Returns how the joint configuration is left if the change must go through one, and otherwise undefined. */
export function entersJoint(change: ConfChangeV2): { readonly autoLeave: boolean } | undefined {
  switch (change.transition) {
    case 'auto':
      return change.changes.length > 1 ? { autoLeave: true } : undefined;
    case 'joint-implicit':
      return { autoLeave: true };
    case 'joint-explicit':
      return { autoLeave: false };
  }
}

/** Returns whether the change leaves a joint configuration, which is what an empty change means. */
export function leavesJoint(change: ConfChangeV2): boolean {
  return change.changes.length === 0;
}

const TRANSITIONS: readonly Transition[] = ['auto', 'joint-implicit', 'joint-explicit'];
const CHANGE_TYPES: readonly ConfChange['type'][] = ['add-voter', 'add-learner', 'remove', 'update'];

/** A bound above any real group size. A longer list is corrupt. */
const MAX_CHANGES = 1024;

function encodeVarint(value: number, into: number[]): void {
  let rest = value;
  while (rest >= 128) {
    into.push((rest % 128) + 128);
    rest = Math.floor(rest / 128);
  }
  into.push(rest);
}

/**
 * Encodes a change as the `data` of an entry, in newly allocated bytes. {@link LEAVE_JOINT} encodes as empty, so that
 * no size limit can refuse it.
 */
export function encodeConfChange(change: ConfChangeV2): Uint8Array {
  if (leavesJoint(change) && change.context.length === 0) return EMPTY_BYTES;
  const head: number[] = [TRANSITIONS.indexOf(change.transition)];
  encodeVarint(change.changes.length, head);
  for (const { type, id } of change.changes) {
    head.push(CHANGE_TYPES.indexOf(type));
    encodeVarint(id, head);
  }
  return concatBytes([Uint8Array.from(head), change.context]);
}

/** Reads bytes sequentially. Reading past the end sets `failed` instead of throwing. */
class Reader {
  private position = 0;
  private readonly bytes: Uint8Array;
  failed = false;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  byte(): number {
    const byte = this.bytes[this.position++];
    if (byte === undefined) this.failed = true;
    return byte ?? 0;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (;;) {
      const byte = this.byte();
      value += (byte % 128) * scale;
      if (byte < 128) break;
      scale *= 128;
      if (scale > 2 ** 49) {
        this.failed = true;
        break;
      }
    }
    if (!Number.isSafeInteger(value)) this.failed = true;
    return value;
  }

  rest(): Uint8Array {
    return this.bytes.slice(this.position);
  }
}

/** Decodes the `data` of an entry of either conf-change type. Returns undefined if it is malformed. */
export function decodeConfChange(data: Uint8Array): ConfChangeV2 | undefined {
  if (data.length === 0) return LEAVE_JOINT;
  const reader = new Reader(data);
  const transition = TRANSITIONS[reader.byte()];
  const count = reader.varint();
  if (transition === undefined || reader.failed || count > MAX_CHANGES) return undefined;
  const changes: ConfChange[] = [];
  for (let i = 0; i < count; i++) {
    const type = CHANGE_TYPES[reader.byte()];
    const id = reader.varint();
    if (type === undefined || reader.failed || id === 0) return undefined;
    changes.push({ type, id });
  }
  const context = reader.rest();
  // Whatever the transition is called, there is one way to leave a joint configuration.
  return changes.length === 0 && context.length === 0 ? LEAVE_JOINT : { transition, changes, context };
}
