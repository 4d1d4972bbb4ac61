/**
 * Assertions stay on in production: a broken invariant must be contained before it can spread to other nodes
 * (docs/internals/containment.md).
 */

/** Signals a broken invariant. This is always a bug in dcache, never the fault of its input. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
}

/** Throws {@link InvariantViolation} unless `condition` holds. `message` names the invariant, not the values. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}

/** Marks the default branch of a switch over a closed union. It compiles only if every case is handled. */
export function assertNever(value: never, what = 'case'): never {
  // The other fields of a message may hold a user's data.
  const kind: unknown = typeof value === 'object' && value !== null ? Reflect.get(value, 'type') : value;
  throw new InvariantViolation(`unhandled ${what}: ${JSON.stringify(kind)}`);
}
