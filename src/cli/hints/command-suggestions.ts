/**
 * Suggests the intended command for an unknown one. Synonyms take priority over spelling, which says nothing about what
 * a command does.
 */
import { distance } from 'fastest-levenshtein';
import { DcacheError } from '../../base/errors.js';

/** The names that other tools use for a command. They match after a topic (`kv ls`) and without one (`ls`). */
const SYNONYMS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'kv scan': 'ls list keys all find search',
    'kv get': 'read fetch show cat print',
    'kv set': 'put store write save add create update',
    'kv set KEY VALUE --nx': 'setnx',
    'kv set KEY VALUE --ttl 30s': 'setex psetex',
    'kv set KEY VALUE --get-old': 'getset',
    'kv del': 'delete rm remove unset unlink erase',
    'kv clear': 'flush flushall flushdb empty truncate wipe purge drop reset',
    'kv incr KEY -- -1': 'decr decrement decrby dec',
    'kv incr': 'increment incrby inc',
    'kv expire': 'pexpire',
    'kv ttl': 'pttl',
    'kv exists': 'has',
    'kv dump': 'export',
    'kv load': 'import copy',
    estimate: 'sizing savings',
    migrate: 'replicaof slaveof sync replicate',
    'cluster status': 'info stats state health ping nodes members ps top count size dbsize',
    'cluster status --watch': 'monitor watch',
    'cluster start': 'up serve server',
    'cluster add': 'join',
    'cluster map': 'shards partitions slots',
    'bench run': 'benchmark',
    'user set': 'useradd adduser usermod passwd acl',
    doctor: 'check diagnose',
    completion: 'completions autocomplete',
  }).flatMap(([command, words]) => words.split(' ').map((word) => [word, command] as const)),
);

/** Synonyms that apply after `user` or `users`. Elsewhere the same words refer to keys and nodes. */
const USER_SYNONYMS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'user set': 'set add create new update change password passwd',
    'user remove': 'remove delete del rm drop',
    'user list': 'list ls show status get all',
  }).flatMap(([command, words]) => words.split(' ').map((word) => [word, command] as const)),
);

/** Destructive commands, which are never suggested on spelling alone. */
const DESTRUCTIVE_COMMANDS = [
  'kv del',
  'kv clear',
  'kv expire',
  'cluster remove',
  'cluster restart',
  'cluster recover',
  'user remove',
];
/** The largest edit distance that counts as a typo. */
const MAX_DISTANCE = 2;

const STOP = ['stop', 'down', 'shutdown', 'quit', 'exit', 'kill'];

/** @param ids The ids of all commands, such as "kv:get". */
export function noSuchCommand(words: readonly string[], ids: readonly string[]): DcacheError {
  const names = ids.map((id) => id.replaceAll(':', ' '));
  // oclif takes the arguments of a command that has none for a part of its name.
  const known = names.find((name) => words.join(' ').startsWith(`${name} `));
  if (known !== undefined) {
    const problem = `"dcache ${known}" does not take the argument "${words[known.split(' ').length]}"`;
    return new DcacheError('INVALID_ARGUMENT', `${problem}; see \`dcache ${known} --help\` for its flags`);
  }
  const typed = `dcache ${words.slice(0, 2).join(' ')}`;
  return new DcacheError('INVALID_ARGUMENT', `there is no command "${typed}"; ${adviceFor(words, names)}`);
}

/**
 * @param words The words as typed, without flags.
 * @param names The names of all commands, such as "kv get".
 * @returns The advice that follows the "no such command" message.
 */
export function adviceFor(words: readonly string[], names: readonly string[]): string {
  const [first = '', second = ''] = words.map((word) => word.toLowerCase());
  const topics = new Set(names.flatMap((name) => (name.includes(' ') ? [name.split(' ')[0]] : [])));
  const isTopic = topics.has(first);
  const word = isTopic ? second : first;
  if (STOP.includes(word))
    return 'stop a cluster or a node with Ctrl-C in its terminal, or with `kill PID` (cluster status shows the PID)';
  const topicCommands = names.filter((name) => name.startsWith(`${first} `));
  const suggestion =
    names.find((name) => name === `${first} ${second}` || name === first) ??
    (first === 'user' || first === 'users' ? USER_SYNONYMS.get(second) : undefined) ??
    names.find((name) => word !== '' && name.endsWith(` ${word}`) && !name.startsWith('user ')) ??
    SYNONYMS.get(word) ??
    nearest(`${first} ${isTopic || topicsNear(first, topics) ? second : ''}`.trim(), names);
  if (suggestion !== undefined) return `did you mean "dcache ${suggestion}"?`;
  return isTopic ? `available: ${topicCommands.join(', ')}` : 'see `dcache --help` for the available commands';
}

function topicsNear(word: string, topics: ReadonlySet<string | undefined>): boolean {
  return [...topics].some((topic = '') => distance(word, topic) <= MAX_DISTANCE);
}

function nearest(typed: string, names: readonly string[]): string | undefined {
  const [best] = names
    .filter((name) => !DESTRUCTIVE_COMMANDS.includes(name))
    .map((name) => ({ name, editDistance: distance(name, typed) }))
    .sort((a, b) => a.editDistance - b.editDistance);
  return best !== undefined && best.editDistance <= MAX_DISTANCE ? best.name : undefined;
}
