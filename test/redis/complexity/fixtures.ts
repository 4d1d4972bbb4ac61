/** Defines the values on which the cases run. Most have `n` elements, named `e00000` and up. */

type Words = readonly (string | Uint8Array)[];
type Fill = (key: string, n: number) => readonly Words[];

/** The size of the values that do not grow. */
const FIXED_SIZE = 20;
const ELEMENTS_PER_COMMAND = 1_000;

export const padded = (number: number): string => String(number).padStart(5, '0');

function inChunks(n: number, command: (numbers: readonly number[]) => Words): Words[] {
  return Array.from({ length: Math.ceil(n / ELEMENTS_PER_COMMAND) }, (_, chunk) => {
    const first = chunk * ELEMENTS_PER_COMMAND;
    return command(Array.from({ length: Math.min(ELEMENTS_PER_COMMAND, n - first) }, (_unused, i) => first + i));
  });
}

const adding =
  (command: string, element: (name: string, number: number) => readonly string[]): Fill =>
  (key, n) =>
    inChunks(n, (numbers) => [command, key, ...numbers.flatMap((number) => element(`e${padded(number)}`, number))]);

const set = adding('sadd', (name) => [name]);
const hash = adding('hset', (name) => [name, '1']);
const zset = adding('zadd', (name, number) => [`${number}`, name]);
const APPEND_ENTRIES = `for i = ARGV[1], ARGV[2] do redis.call('xadd', KEYS[1], (i + 1) .. '-0', 'f', 'v') end`;
const stream: Fill = (key, n) =>
  inChunks(n, (numbers) => ['eval', APPEND_ENTRIES, '1', key, `${numbers[0]}`, `${numbers.at(-1)}`]);

export const FIXTURES: Readonly<Record<string, Fill>> = {
  missing: () => [],
  number: (key) => [['set', key, '1']],
  // The larger one is below the size from which values travel in pieces, and that of `long` is above it.
  string: (key, n) => [['set', key, 'U'.repeat(40 * n)]],
  long: (key, n) => [['set', key, 'U'.repeat(150 * n)]],
  json: (key, n) => [
    ['json.set', key, '$', JSON.stringify({ n: 1, b: true, s: '', a: [1], rest: 'U'.repeat(40 * n) })],
  ],
  hll: adding('pfadd', (name) => [name]),
  hash,
  expiring: (key, n) => [
    ...hash(key, n),
    ...inChunks(n, (numbers) => {
      return ['hexpire', key, '9000', 'fields', `${numbers.length}`, ...numbers.map((each) => `e${padded(each)}`)];
    }),
  ],
  set,
  fewset: (key) => set(key, FIXED_SIZE),
  list: adding('rpush', (name) => [name]),
  fewlist: (key) => [['rpush', key, '3', '1', '2']],
  zset,
  fewzset: (key) => zset(key, FIXED_SIZE),
  lex: adding('zadd', (name) => ['0', name]),
  // The points are about 1 km apart, in rows of 200.
  geo: adding('geoadd', (name, number) => [`${(number % 200) / 100}`, `${Math.floor(number / 200) / 100}`, name]),
  stream,
  // All entries but the last 50 are pending at the consumer `c`.
  group: (key, n) => [
    ...stream(key, n),
    ['xgroup', 'create', key, 'g', '0'],
    ...inChunks(n - 50, ({ length }) => ['xreadgroup', 'group', 'g', 'c', 'count', `${length}`, 'streams', key, '>']),
  ],
};
