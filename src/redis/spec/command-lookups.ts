/**
 * Counts the hits and misses of commands as Valkey does. In a command that reads, the first access through each key
 * argument counts, unless it is a write. A destination is cleared first, so it does not count. Arguments are distinguished
 * by identity, so a key that is named twice counts twice.
 */
import { LIMITS } from '../../base/limits.js';
import type { LookupCounter } from '../../service/reports/activity/lookups.js';
import type { CommandSpec, LookupRule } from './command-spec.js';

export function lookupRuleOf(command: CommandSpec, args: readonly Buffer[]): LookupRule {
  const { lookups, keys } = command;
  if (lookups !== undefined) return typeof lookups === 'string' ? lookups : lookups(args);
  if (command.isDirect !== true && command.storesResult !== true && !command.flags.includes('readonly')) return 'none';
  return keys[0] === keys[1] && (command.findKeys ?? command.buildsKeys) === undefined ? 'first' : 'each';
}

/**
 * Returns whether CLIENT TRACKING follows what a command looks up. As in Valkey, it does not for a command that writes,
 * whose reply no client caches.
 */
export function isTrackedRead({ flags, group }: CommandSpec): boolean {
  return flags.includes('readonly') || group === 'scripting';
}

/** Returns whether a command may look up keys that are not among its arguments, which only its report then names. */
export function mayComputeKeys({ group, buildsKeys }: CommandSpec): boolean {
  return group === 'scripting' || buildsKeys !== undefined;
}

/** The totals of one attempt to run a command or a program. Only the attempt that answers the client is reported. */
export class CommandLookups implements LookupCounter {
  hits = 0;
  misses = 0;
  private rule: LookupRule = 'none';
  /** Whether the running command makes one request for each key argument, so that none has to be remembered. */
  private isDirect = false;
  private accessed: Set<Uint8Array> | undefined;
  private hitsBefore = 0;
  private missesBefore = 0;

  beginCommand(command: CommandSpec, args: readonly Buffer[]): void {
    this.rule = lookupRuleOf(command, args);
    this.isDirect = command.isDirect === true;
    this.hitsBefore = this.hits;
    this.missesBefore = this.misses;
  }

  /** Records an access to a key, and returns whether the caller must count it if it is a lookup. */
  takeAccess(key: Uint8Array): boolean {
    const { rule } = this;
    if (rule === 'none') return false;
    if (rule === 'first') this.rule = 'none';
    if (rule === 'first' || this.isDirect) return true;
    const accessed = (this.accessed ??= new Set());
    if (accessed.has(key)) return false;
    // Only SORT has more keys, and it reads each of them once.
    if (accessed.size < LIMITS.maxAtomicItems) accessed.add(key);
    return true;
  }

  onLookups(hits: number, misses: number): void {
    this.hits += hits;
    this.misses += misses;
  }

  endCommand(hasSucceeded: boolean): void {
    if (hasSucceeded && this.rule === 'twice')
      this.onLookups(this.hits - this.hitsBefore, this.misses - this.missesBefore);
    this.rule = 'none';
    this.accessed = undefined;
  }
}
