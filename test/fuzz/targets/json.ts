/** Fuzz targets for JSON documents, paths and the regular expressions of filters. */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { finished } from '../../../src/base/paced.js';
import { normalizeJson } from '../../../src/redis/json/normalize.js';
import { parsePath } from '../../../src/redis/json/path.js';
import { Pattern } from '../../../src/redis/json/pattern.js';
import { rootOf, Scanner, textOf } from '../../../src/redis/json/scanner.js';
import { select } from '../../../src/redis/json/select.js';
import { JsonError } from '../../../src/redis/json/syntax.js';
import type { Target } from '../target.js';

const DOCUMENT = Buffer.from(String.raw`{"a":[1,2.5,{"a":"é,]\"","b":null}],"b":true}`);
const PATHS = String.raw`$..a[0,-1] a[1:9:2].* $['a',"\u0062"] $..[?(@.a=~"^é"&&(@.b==null||$.a[0]<1e2))]`;
const PATTERNS = String.raw`(?i)^a+[^b-d]*$ (a|\d{1,3})?\b [[:alpha:]\x{e9}].\p{Greek}`;

const parsed = (text: Uint8Array): unknown => JSON.parse(Buffer.from(text).toString());

function target(name: string, corpus: fc.Arbitrary<string>, words: string, read: Target['read']): Target {
  const isRefusal = (error: unknown): boolean => error instanceof JsonError;
  return {
    name,
    group: 'redis',
    corpus: corpus.map((text) => Buffer.from(text)),
    words: words.split(' '),
    read,
    isRefusal,
  };
}

export const JSON_TARGETS: readonly Target[] = [
  target('JSON document', fc.json({ stringUnit: 'binary' }), String.raw`{ } [ ] , "":0, \ud83d \/ -0 e9`, (input) => {
    const { text } = finished(normalizeJson(input));
    assert.deepEqual(parsed(text), parsed(input));
    assert.equal(Buffer.compare(finished(normalizeJson(text)).text, text), 0);
  }),
  target('JSON path', fc.constantFrom(...PATHS.split(' ')), `.. * [ ] [?( ) @ $ ' \\ :`, (input) => {
    const { steps } = finished(parsePath(Buffer.from(input)));
    for (const value of finished(select(new Scanner(), rootOf(DOCUMENT), steps))) parsed(textOf(value));
  }),
  target('JSON pattern', fc.constantFrom(...PATTERNS.split(' ')), '( ) [ ] | * {99} - \\', (input) => {
    finished(new Pattern(input).test(new Scanner(), DOCUMENT));
  }),
];
