/** Combines the rows of the matrix with key states and execution contexts. */
import { createHash } from 'node:crypto';
import type { Words } from '../differential/workload.js';
import { FUTURE, type KeyType, RANDOM_PICKS, ROWS, SCRIPT, TYPES } from './rows.js';

interface KeyState {
  readonly name: string;
  readonly type: KeyType | 'none';
  readonly size: 'one' | 'several';
  readonly hasTtl: boolean;
  readonly setup: readonly string[];
}

/** For a string, `one` is a number and `several` is text. */
const CONTENTS: Readonly<Record<KeyType, Readonly<Record<KeyState['size'], readonly string[]>>>> = {
  string: { one: ['SET K 5'], several: ['SET K text'] },
  hash: { one: ['HSET K a 1'], several: ['HSET K a 1 b text c 3'] },
  set: { one: ['SADD K a'], several: ['SADD K a b c'] },
  zset: { one: ['ZADD K 1 a'], several: ['ZADD K 1 a 2 b 3 c'] },
  list: { one: ['RPUSH K a'], several: ['RPUSH K a b a c'] },
  stream: { one: ['XADD K 1-1 a 1'], several: ['XADD K 1-1 a 1', 'XADD K 2-1 b 2', 'XADD K 3-1 c 3'] },
  json: { one: ['JSON.SET K $ {"n":5}'], several: ['JSON.SET K $ {"a":[1,2,3],"b":true,"n":5,"s":"x"}'] },
};

function stateOf(type: KeyType, size: KeyState['size'], hasTtl: boolean): KeyState {
  const setup = [...CONTENTS[type][size], ...(hasTtl ? [`EXPIREAT K ${FUTURE}`] : [])];
  return { name: `${type}/${size}${hasTtl ? '/ttl' : ''}`, type, size, hasTtl, setup };
}

const STATES: readonly KeyState[] = [
  { name: 'missing', type: 'none', size: 'one', hasTtl: false, setup: [] },
  ...TYPES.flatMap((type) => [
    stateOf(type, 'one', false),
    stateOf(type, 'several', false),
    stateOf(type, 'one', true),
  ]),
  ...TYPES.map((type) => stateOf(type, 'several', true)),
  stateOf('json', 'one', false),
  stateOf('json', 'several', true),
];

/**
 * Selects the states for a row, which keeps the matrix fast. A command meets every state of its own type, and one state
 * of each other type. Its option variants meet only one of the other types, and a JSON command two.
 */
function statesFor(type: KeyType | 'any', command: string, isVariant: boolean): readonly KeyState[] {
  const all: readonly KeyType[] = type === 'json' ? ['string', 'hash'] : TYPES;
  const others: readonly KeyType[] = isVariant ? [type === 'string' ? 'list' : 'string'] : all;
  return STATES.filter((state) => {
    if (state.size === 'several' && RANDOM_PICKS.has(command)) return false;
    if (state.type === type || state.type === 'none') return true;
    if (type === 'any') return state.type !== 'json' && state.hasTtl === (state.size === 'several');
    return others.includes(state.type) && state.size === 'one' && !state.hasTtl;
  });
}

/** The pipeline that runs a command in each context. `N` is a third key in the slot. */
export const PIPELINES = {
  alone: (command) => [command],
  pipelined: (command, lastWrites) => [...lastWrites, command],
  'multi+string': (command) => ['MULTI', command, 'INCR N', 'EXEC'],
  'multi+list': (command) => ['MULTI', command, 'RPUSH N n', 'EXEC'],
  watch: (command) => ['WATCH K', 'MULTI', command, 'EXEC'],
  script: (command) => [`EVAL return(redis.pcall(unpack(ARGV))) 2 K O ${command}`],
} satisfies Record<string, (command: string, lastWrites: readonly string[]) => readonly string[]>;
export type Context = keyof typeof PIPELINES;
const CONTEXTS = Object.keys(PIPELINES) as readonly Context[];

/** The payloads are those of Redis 7.0, which later versions accept too. */
const PLACEHOLDERS: ReadonlyMap<string, string> = new Map([
  ['<empty>', ''],
  ['<sha>', createHash('sha1').update(SCRIPT).digest('hex')],
  ['<string>', Buffer.from('0001760a009108ceb219388ace', 'hex').toString('latin1')],
  ['<hash>', Buffer.from('100c0c0000000200817a020101ff0a00e5c864dfc67ffdc5', 'hex').toString('latin1')],
  ['<list>', Buffer.from('1201020d0d0000000200817902817a02ff0a0018b4df330434ea08', 'hex').toString('latin1')],
]);

export interface Case {
  readonly state: string;
  readonly context: Context;
  /** The start of the names of this case's keys. */
  readonly prefix: string;
  readonly setup: readonly Words[];
  readonly pipeline: readonly Words[];
}

export interface Row {
  readonly text: string;
  /** The command under test, with its placeholders. */
  readonly command: Words;
  /** The hash tag of all keys of the row. */
  readonly tag: string;
  readonly cases: readonly Case[];
}

export function wordsOf(line: string, prefix: string): Words {
  return line.split(' ').map((word) => (/^[KON]$/.test(word) ? prefix + word : (PLACEHOLDERS.get(word) ?? word)));
}

function nameOf(row: string): string | undefined {
  return row.split('; ').at(-1)?.split(' ')[0];
}

function rowOf(type: KeyType | 'any', text: string, index: number): Row {
  const given = text.split('; ');
  const command = given.pop() ?? '';
  const tag = `{${type}${index}}`;
  const isVariant = ROWS[type].slice(0, index).some((earlier) => nameOf(earlier) === nameOf(text));
  const cases = statesFor(type, command, isVariant).flatMap((state) =>
    CONTEXTS.map((context): Case => {
      const prefix = `${tag}${state.name},${context}:`;
      const writes = state.setup.length === 0 && context === 'pipelined' ? ['SET K gone', 'DEL K'] : state.setup;
      const setup = [...given.filter((line) => !line.includes(' K ')), ...writes];
      setup.push(...given.filter((line) => line.includes(' K ')));
      // The pipelined context sends the writes to K together with the command.
      const lastWrites = context === 'pipelined' ? setup.splice(setup.indexOf(writes[0] ?? '')) : [];
      const expand = (lines: readonly string[]): readonly Words[] => lines.map((line) => wordsOf(line, prefix));
      const pipeline = expand(PIPELINES[context](command, lastWrites));
      return { state: state.name, context, prefix, setup: expand(setup), pipeline };
    }),
  );
  return { text, command: command.split(' '), tag, cases };
}

export const MATRIX: readonly Row[] = [...TYPES, 'any' as const, 'json' as const].flatMap((type) =>
  ROWS[type].map((text, i) => rowOf(type, text, i)),
);
