/** Chooses the route of a command (docs/internals/architecture.md). It is pure; run-command.ts follows the route. */
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE } from '../../base/paced.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import type { Command } from '../definition/command.js';
import { SMALL_WRITE_BYTES } from '../ordering/connection-order.js';
import { exceeds, argumentBytes, estimateElements } from '../requests/unit-size.js';
import { extractKeys } from '../spec/key-arguments.js';
import { routingKeys } from '../spec/unstorable-keys.js';

/** The ways to run a program, in the order in which they are tried (atomic-program.ts). */
export type Tier = 'one-step' | 'staged';

export type Route =
  | { readonly type: 'connection' | 'request' | 'direct' | 'keyless' }
  | { readonly type: 'single' | 'no-touch' | Tier; readonly keys: readonly Uint8Array[] };

/** A `lone` command has a reply slot, a `queued` one does not, and `run` has already been called for a `handler`. */
export type Origin = 'lone' | 'queued' | 'handler';

/** The part of a client on which routes depend. */
export interface RouteContext {
  readonly isNoTouch: boolean;
  readonly node: { readonly alwaysStages: boolean };
}

interface UnitSize {
  /** The number of keys or of commands, whichever is larger. */
  readonly items: number;
  readonly elements: number;
  readonly bytes: number;
}

const CONNECTION: Route = { type: 'connection' };
const REQUEST: Route = { type: 'request' };
const DIRECT: Route = { type: 'direct' };
const KEYLESS: Route = { type: 'keyless' };

export function planRoute(context: RouteContext, command: Command, args: readonly Buffer[], origin: Origin): Route {
  const { alwaysStages } = context.node;
  if (context.isNoTouch && origin === 'lone' && isPlainRead(command)) {
    const keys = extractKeys(command, args);
    if (keys.length > 0 && keys.every(isStorableKey)) return { type: 'no-touch', keys };
  }
  if (command.run !== undefined && origin !== 'handler') return CONNECTION;
  const mayBeFast = origin === 'lone' && !alwaysStages && args.length <= ITEMS_PER_SLICE;
  const isDirect = command.isDirect === true;
  if (isDirect && !isMultiKey(command, args) && !hasManyFields(command, args)) {
    if (mayBeFast) return REQUEST;
    if (!isFieldCommand(command) && !alwaysStages) return DIRECT;
  }
  const named = extractKeys(command, args);
  if (mayBeFast && !isDirect && named.length === 1 && named.every(isStorableKey))
    return { type: 'single', keys: named };
  const keys = routingKeys(named);
  if (keys.length === 0) return KEYLESS;
  return { type: tierOf(context, command, args, keys.length), keys };
}

export function tierOf(context: RouteContext, command: Command, args: readonly Buffer[], items: number): Tier {
  return firstTier(context, { items, elements: estimateElements(command, args), bytes: argumentBytes(args) });
}

/** Returns the tier at which a command, transaction or script of this size begins. */
export function firstTier({ node }: RouteContext, { items = 0, elements = 0, bytes = 0 }: Partial<UnitSize>): Tier {
  const isLarge =
    items > THRESHOLDS.oneStepKeys || elements > THRESHOLDS.oneStepElements || bytes > LIMITS.maxTransactionBytes;
  return isLarge || node.alwaysStages ? 'staged' : 'one-step';
}

/** Returns whether a direct command may be too large for one step. One on a string handles a value of any size. */
export function isFieldCommand({ group }: Command): boolean {
  return group === 'hash' || group === 'set';
}

/** Returns whether a direct command names several keys. */
export function isMultiKey({ keys }: Command, args: readonly Buffer[]): boolean {
  return keys[1] === -1 && args.length > keys[2];
}

export function isPlainRead({ name, flags, handler, buildsKeys }: Command): boolean {
  const isRead = flags.includes('readonly') && !flags.includes('blocking') && name !== 'touch';
  return isRead && handler !== undefined && buildsKeys === undefined;
}

/** Returns whether a direct command is so large that it must keep its position in the ordering if it is refused. */
function hasManyFields(command: Command, args: readonly Buffer[]): boolean {
  return isFieldCommand(command) && (args.length > ITEMS_PER_SLICE || exceeds(args, SMALL_WRITE_BYTES));
}
