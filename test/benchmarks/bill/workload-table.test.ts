import { expect, test } from 'vitest';
import { parseWorkloads } from './workload-table.js';

const HEADER = 'cluster,keyBytes,valueBytes,requestsPerSecond,writeShare';
const CSV = `${HEADER}\nshop,20,300,1500,0.25\n`;
const MARKDOWN = `| cluster | key size | value size | request rate (kqps) | common TTL | operation |
|:---:|:---:|:---:|:---:|:---:|:---:|
| shop | 20 | 300 | 1.50 | 1h:0.5, 2h:0.5, | set:0.24 get:0.50 gets:0.25 |
| unknown | N/A | N/A | N/A | N/A | N/A |`;

test.each([
  ['commas', CSV],
  ['tabs and comments', `# A note, with a comma.\n\n${CSV.replaceAll(',', '\t')}`],
  ['a byte order mark and CRLF', `\uFEFF${CSV.replaceAll('\n', '\r\n')}`],
  ['semicolons', `${CSV.replaceAll(',', ';')};;;;`],
  ['totals', `${CSV}Total,20,300,1500,0.25\n**Grand total:**,,,1500,`],
  ['CR', CSV.replaceAll('\n', '\r')],
  [
    'quotes and other columns',
    'WriteShare,note,cluster,keyBytes,valueBytes,requestsPerSecond\n0.25,"a, b","shop",20,300,1500',
  ],
  ['the published columns', MARKDOWN],
])('reads a table with %s', (_, text) => {
  expect(parseWorkloads(text)).toEqual([
    { name: 'shop', keyBytes: 20, valueBytes: 300, requestsPerSecond: 1_500, writeShare: 0.25 },
  ]);
});

test.each([
  ['', 'it has no table'],
  ['c\0l\0', 'it is not UTF-8 text'],
  ['\n<!DOCTYPE html>', 'line 2 must name the columns "cluster", "key size"'],
  [HEADER, 'the table has no workload'],
  [`${CSV}cart,20,300`, 'line 3 has 3 cells, but the header has 5'],
  [`${CSV}cart,20,,1,0`, 'line 3: valueBytes is ""; expected a number of at least 0'],
  [`${CSV}cart,20,N/A,1,0`, 'line 3: valueBytes is "N/A"'],
  [`${CSV}cart,20,1,1,25`, 'line 3: writeShare is "25"; expected a number from 0 to 1'],
  [MARKDOWN.replace('get:0.50', 'get:50'), 'line 3: operation is "set:0.24 get:50 gets:0.25"; expected shares like'],
])('refuses %j', (text, message) => {
  expect(() => parseWorkloads(text)).toThrow(message);
});
