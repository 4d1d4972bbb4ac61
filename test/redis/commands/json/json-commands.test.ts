import { beforeEach, expect, test } from 'vitest';
import { CommandFixture } from '../commands-on-a-store.js';

let store: CommandFixture;
beforeEach(() => void (store = new CommandFixture()));

/** Omits the lengths of strings. */
const run = (line: string, protocol: 2 | 3 = 2): string => store.line(line, protocol).replace(/\$\d+ /g, '');
const nested = (depth: number, inner = ''): string => '['.repeat(depth) + inner + ']'.repeat(depth);

test.each([
  ['{"2":1.0,"1":2}', 'set k $.__proto__ 3', '+OK', '{"2":1.0,"1":2,"__proto__":3}'],
  ['{"a":{"a":1}}', 'set k $..a 0 xx', '+OK', '{"a":0}'],
  ['{"a":1,"b":{"c":1}}', 'merge k $ {"a":null,"b":{"d":{"e":null}}}', '+OK', '{"b":{"c":1,"d":{}}}'],
  ['{"a":1,"b":2,"c":3,"d":4}', 'merge k $ {"z":0,"c":5,"b":null}', '+OK', '{"a":1,"c":5,"d":4,"z":0}'],
  ['{}', 'set k $["a\\n"] 1', '+OK', '{"a\\n":1}'],
  ['[[1,2,3]]', 'arrpop k $[0,0]', '*2 3 2', '[[1]]'],
  ['{}', 'mset k $.a {} k $.a.b 1', '+OK', '{"a":{"b":1}}'],
  ['[0,1,2,3,4]', 'del k $[4,0,1,3,1]', ':4', '[2]'],
  ['{"a":{"a":1}}', 'forget k $..a', ':1', '{}'],
  ['[[1],{"a":1},1.5,0,"s"]', 'clear k $.*', ':3', '[[],{},0,0,"s"]'],
  ['[true,1]', 'toggle k $.*', '*2 :0 $-1', '[false,1]'],
  ['[9007199254740992,1.0]', 'numincrby k $.* 1', '[9007199254740993,2.0]', '[9007199254740993,2.0]'],
  ['2', 'nummultby k . 1.5', '3.0', '3.0'],
  ['"\\n"', 'strappend k "\\u0001"', ':2', '"\\n\\u0001"'],
  ['[[[]]]', 'arrappend k $..* 1 2', '*2 :3 :2', '[[[1,2],1,2]]'],
  ['[1,2]', 'arrinsert k . -2 0', ':3', '[0,1,2]'],
  ['[[1,2],[]]', 'arrpop k $.*', '*2 2 $-1', '[[1],[]]'],
  ['[1,2,3]', 'arrtrim k . 1 9', ':2', '[2,3]'],
])('%s is changed by %s', (before, command, reply, after) => {
  run(`json.set k $ ${before}`);
  expect([run(`json.${command}`), run('json.get k')]).toEqual([reply, after]);
});

test.each([
  ['get k a b', '{"a":[1,1.0,[]],"b":18446744073709551615}'],
  ['get k indent _ newline / a', '[/_1,/_1.0,/_[]/]'],
  ['mget k string none $.a[0]', '*3 [1] $-1 $-1'],
  ['type k $.a.*', '*3 integer number array'],
  ['arrindex k a 1.0', ':1'],
  ['arrlen k $.*', '*2 :3 $-1'],
  ['objkeys k', '*2 a b'],
  ['objlen k', ':2'],
  ['resp k a', '*4 +[ :1 1 *1 +['],
  ['debug memory k a', ':10'],
  ['set k $.a 1 nx', '$-1'],
  ['set k $.\xff 1', '-ERR a path must be valid UTF-8'],
  ['strlen k a', '-WRONGTYPE wrong type of path value - expected string'],
  ['numincrby k $..* 1', '-ERR numeric overflow'],
  ['arrinsert k $..* 2 0', '-ERR index out of bounds'],
  ['mset k $ 1 string $ 1', '-WRONGTYPE Operation against a key holding the wrong kind of value'],
  [`set k a ${nested(129)}`, '-ERR recursion limit exceeded: more than 128 levels at line 1 column 129'],
  ['clear k a b', "-ERR wrong number of arguments for 'json.clear' command"],
  ['get none a b', '$-1'],
  ['get none a b[', '-ERR invalid path at position 2: expected an index'],
])('%s changes nothing', (command, reply) => {
  const document = '{"a":[1,1.0,[]],"b":18446744073709551615}';
  for (const line of [`json.set k $ ${document}`, 'set string 1']) run(line);
  expect([run(`json.${command}`), run('json.get k')]).toEqual([reply, document]);
});

test('RESP3 has its own replies for types and numbers', () => {
  run('json.set k $ [1,1.5,null]');
  expect([run('json.type k $', 3), run('json.numincrby k $.* 1', 3)]).toEqual(['*1 *1 array', '*3 :2 ,2.5 _']);
});
