/** Describes a command for COMMAND and ACL: its categories, key positions and subcommands. */
import type { Reply } from '../resp/replies.js';
import type { Command } from './command.js';
import { CATEGORIES, type Category, COMMAND_GROUPS } from './command-groups.js';

const DANGEROUS: readonly string[] = ['keys', 'flushdb', 'flushall', 'swapdb', 'restore', 'info'];
/** The commands whose subcommands have their own categories. */
const CONTAINERS: readonly string[] = ['client', 'function', 'object', 'script'];

export function categoriesOf({ name, group, flags }: Command): readonly Category[] {
  const { storage, aclCategory } = COMMAND_GROUPS[group];
  const isKeyCommand = storage !== undefined;
  const ofGroup = CONTAINERS.includes(name) ? undefined : aclCategory;
  return CATEGORIES.filter((category) => {
    if (category === 'read') return isKeyCommand && flags.includes('readonly');
    if (category === 'write') return isKeyCommand && flags.includes('write');
    if (category === 'fast' || category === 'slow') return flags.includes('fast') === (category === 'fast');
    return category === 'dangerous' ? DANGEROUS.includes(name) : category === ofGroup;
  });
}

const map = (entries: Readonly<Record<string, Reply>>): Reply => ({ type: 'map', entries: Object.entries(entries) });
const status = (text: string): Reply => ({ type: 'status', text });

/**
 * Returns a command's key specifications. The access flags are as broad as those that Redis gives when access depends
 * on the arguments.
 */
export function keySpecifications({ keys, findKeys, flags, group, arity, name }: Command): Reply {
  const [first, last, step] = keys;
  const access = flags.includes('readonly') ? ['RO', 'access'] : ['RW', 'access', 'update'];
  const at = (index: number): Reply => map({ type: 'index', spec: map({ index }) });
  const specification = (start: Reply, found: Reply): Reply =>
    map({
      flags: { type: 'set', items: access.map(status) },
      begin_search: start,
      find_keys: found,
    });
  const specifications: Reply[] = [];
  if (first > 0) {
    const spec = map({ lastkey: last < 0 ? last : last - first, keystep: step, limit: 0 });
    specifications.push(specification(at(first), map({ type: 'range', spec })));
  }
  if (findKeys !== undefined && group === 'geo') {
    for (const keyword of ['STORE', 'STOREDIST']) {
      const start = map({ type: 'keyword', spec: map({ keyword, startfrom: -arity }) });
      specifications.push(
        specification(start, map({ type: 'range', spec: map({ lastkey: 0, keystep: 1, limit: 0 }) })),
      );
    }
  } else if (findKeys !== undefined) {
    // The number of keys follows a script, a destination key or a timeout.
    const index = group === 'scripting' || first > 0 || flags.includes('blocking') ? 2 : 1;
    specifications.push(
      specification(
        at(index),
        map({ type: 'keynum', spec: map({ keynumidx: 0, firstkey: 1, keystep: name === 'msetex' ? 2 : 1 }) }),
      ),
    );
  }
  return specifications;
}

/** Splits a usage string such as "GET [count] | LEN" at the bars outside brackets. */
function subcommandsOf(usage: string): readonly string[] {
  const inner = /^\[(.*)\]$/.exec(usage)?.[1] ?? usage;
  const parts = [''];
  let depth = 0;
  for (const letter of inner) {
    if ('[('.includes(letter)) depth++;
    if ('])'.includes(letter)) depth--;
    if (letter === '|' && depth === 0) parts.push('');
    else parts[parts.length - 1] += letter;
  }
  return parts.map((part) => part.trim());
}

/** Returns the reply to `NAME HELP`. */
export function helpOf({ name, usage, summary }: Command): Reply {
  const title = `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
  return [title, ...subcommandsOf(usage), 'HELP', `    ${summary}.`].map(status);
}
