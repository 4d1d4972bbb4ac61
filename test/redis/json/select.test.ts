import fc from 'fast-check';
import { expect, test } from 'vitest';
import { finished, type Paced } from '../../../src/base/paced.js';
import { parsePath } from '../../../src/redis/json/path.js';
import { Pattern } from '../../../src/redis/json/pattern.js';
import { rootOf, Scanner, textOf, type Value } from '../../../src/redis/json/scanner.js';
import { select } from '../../../src/redis/json/select.js';
import { JsonError } from '../../../src/redis/json/syntax.js';
import { runs } from '../../support/effort.js';

const DOCUMENT = String.raw`{"a":[1,2.0,{"a":"x,]\"","b":null},9007199254740993],"b":2,"é":{"b":null,"a":"x,]\""},"q\"":0}`;

const selection = (path: string, text = DOCUMENT): Paced<readonly Value[]> =>
  select(new Scanner(), rootOf(Buffer.from(text)), finished(parsePath(Buffer.from(path))).steps);
const matches = (source: string, subject: string): boolean =>
  finished(new Pattern(Buffer.from(source)).test(new Scanner(), Buffer.from(subject)));
const textsFrom = (tokens: string): fc.Arbitrary<string> =>
  fc.array(fc.constantFrom(...tokens.split(' '))).map((parts) => parts.join(''));

test.each([
  ['a[0]', '1'],
  ['$.a[-1, 0, 9]', '9007199254740993 1'],
  ['$.a[1::2]', '2.0 9007199254740993'],
  ['$..b', '2 null null'],
  [String.raw`$['b',"q\""]`, '2 0'],
  [String.raw`$["\u00e9"][?(@ == 'x,]\u0022' && @ =~ '\bx')]`, String.raw`"x,]\""`],
  ['$.a[?(@ == $.b)]', '2.0'],
  ['$.a[?(@ > 9007199254740992)]', '9007199254740993'],
  ['$.a[?(@ == 1 || @ > 1 && @ < 3)]', '1 2.0'],
  ['$.a[?(@ == $.é)].b', 'null'],
  [`$..[?(@.a =~ '(?i)^X,."$')].b`, 'null null'],
])('%s selects %s', (path, texts) => {
  expect(
    finished(selection(path))
      .map((value) => Buffer.from(textOf(value)))
      .join(' '),
  ).toBe(texts);
});

test.each([
  [String.raw`$["\q"]`, 'invalid escape'],
  [String.raw`$["\ud83d"]`, 'lone surrogate'],
  ['$.a[', 'invalid path at position 4'],
  [`$[?${'('.repeat(9_000)}`, 'more than 64 levels'],
  ['$..[?(@ =~ "((){999}){999}")]', 'states'],
  [`$..[?(@ =~ "${Array.from({ length: 140 }, (_, i) => `[a-z${i}]`).join('')}")]`, 'too many distinct classes'],
  ['$..[?(@ =~ "(?=a)")]', 'lookaround'],
])('an invalid path is refused (%#)', (path, problem) => expect(() => finished(selection(path))).toThrow(problem));

test.each([
  ['$..*..*..*', '['.repeat(60) + ']'.repeat(60)],
  ['$[?($[*] > $[*])]', JSON.stringify(Array(30).fill(1))],
  ['$[?(@ =~ "(a+)+b")]', JSON.stringify(['a'.repeat(20_000)])],
  ['$[1]', JSON.stringify(['"'.repeat(1_000_000)])],
])('%s pauses', (path, text) => expect([...selection(path, text)].length).toBeGreaterThan(10));

test.each([
  ['$', '.a', ''],
  ['$[', '0,', '0]'],
  ['$[', '"",', '""]'],
  ['$[?(', '1<2&&', '@)]'],
  ['$[?(', '(@)||', '@)]'],
])('parsing %s%s… pauses after every KiB', (start, part, end) => {
  const path = Buffer.from(start + part.repeat(12_000 / part.length) + end);
  expect([...parsePath(path)]).toHaveLength(11);
});

test('results and cached operands count as memory, and visited values and released operands do not', () => {
  const root = rootOf(Buffer.from(`[${'['.repeat(30)}{"a":1}${']'.repeat(30)},""]`));
  const count = (path: string): number =>
    finished(select(new Scanner(), root, finished(parsePath(Buffer.from(path))).steps, 50)).length;
  for (const path of ['$[0,0]..*', '$[?($..* && $..*)]', '$[?(@..* == @..*)]', '$..*[?(@..*)]'])
    expect(() => count(path), path).toThrow('the memory of more than 50 values');
  const paths = ['$..*', '$[?(@..* && @..*)]', '$[?($..*)]', `$[0,0,0,0]${'[0]'.repeat(30)}`];
  expect(paths.map(count)).toEqual([33, 1, 2, 4]);
});

test('only a large document may have many matches', () => {
  const union = `[${Array(600).fill(0).join()}]`;
  expect(() => finished(selection(`$${union}${union}`, '[[1]]'))).toThrow('more than 262149 values');
  expect(finished(selection('$.*', JSON.stringify(Array(300_000).fill(0)))).length).toBe(300_000);
});

test('a pattern in the document is compiled once', () => {
  const text = JSON.stringify(Array(100).fill('[a-z]'));
  for (const path of ['$[?(@ =~ $[0])]', '$[?(@ =~ @)]']) expect([...selection(path, text)].length).toBeLessThan(5);
});

test('any path or pattern gives a result or a JsonError', () => {
  const paths = textsFrom(String.raw`. .. a * [ ] [?( )] [0] @ $ == =~ && 1e999 - : , ' " \ (`);
  const patterns = textsFrom(String.raw`a z - [ ] [^ ( ) (?i) (? \ \p{X} \W \x{110000} { 2 , } * | [:alpha:] 😀`);
  const property = fc.property(paths, patterns, (path, pattern) => {
    for (const run of [() => finished(selection(path)), () => matches(pattern, 'a😀')]) {
      try {
        run();
      } catch (error) {
        expect(error).toBeInstanceOf(JsonError);
      }
    }
  });
  fc.assert(property, { numRuns: runs(2_000) });
});

test("patterns match as V8's do", () => {
  const patterns = textsFrom(String.raw`a b* a+? [a-c] [^a]? (a|bc)* (?:a*)+ (|b){2} .{1,2} c{2,} \d \b ^ $ | 😀`);
  const property = fc.property(patterns, textsFrom('a b c 1 - 😀'), (source, subject) => {
    expect(matches(source, subject)).toBe(new RegExp(source, 'u').test(subject));
  });
  fc.assert(property, { numRuns: runs(2_000) });
});
