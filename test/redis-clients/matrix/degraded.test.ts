/**
 * Runs every command that has keys at an acting primary that has none of the key's records, and compares the replies and
 * the resulting contents with those of a healthy cluster (I159). The key is absent, expired, half evicted or present, in
 * every stored form. The seed selects a sample of each row's cases, and MATRIX_STRIDE=1 runs all of them.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { IS_EXHAUSTIVE } from '../../support/effort.js';
import { seedsOf } from '../../support/seeds.js';
import type { Words } from '../differential/workload.js';
import { MATRIX, PIPELINES, type Row, wordsOf } from './cases.js';
import { DegradedCluster, OTHER_TAG, TAG, withoutBackgroundWork } from './degraded-cluster.js';
import { inspect, showReplies } from './observe.js';
import { FUTURE, LIBRARY, SCRIPT } from './rows.js';

/** These are coprime to the number of contexts. */
const STRIDE = Number(process.env.MATRIX_STRIDE ?? (IS_EXHAUSTIVE ? 7 : 43));
const [SEED = 0] = seedsOf(1);
const TTL_MS = 1_000;
const SAMPLE = 'a-text-that-compresses-';

const random = (length: number): string => {
  const prng = new Prng(length);
  return Array.from({ length }, () => String.fromCharCode(prng.between(33, 255))).join('');
};
const many = (item: (i: number) => string): string => Array.from({ length: 200 }, (_, i) => item(i)).join(' ');
const [FRAGMENTS, PADDING] = [`SET K ${random(20_000)}`, '.'.repeat(40)];

/** The commands that give `K` each stored form. */
const FORMS: Readonly<Record<string, readonly string[]>> = {
  record: ['SET K 5'],
  'record with an override': [`SET K ${random(600)}`, `EXPIREAT K ${FUTURE}`],
  'compressed record': [`SET K ${SAMPLE.repeat(40)}`],
  'fragments under an old head': [FRAGMENTS],
  fragments: [FRAGMENTS],
  'compressed blocks': [`SET K ${SAMPLE.repeat(3_000)}`],
  pages: [FRAGMENTS, 'SETRANGE K 9000 patched'],
  tail: [`SET K ${random(1_000)}`, 'APPEND K x'],
  'small hash': ['HSET K a 1 b text c 3'],
  'large hash': [`HSET K a 1 ${many((i) => `f${i} ${PADDING}`)}`],
  'hash with a large field': [`HSET K a ${random(20_000)} b 1`],
  'large set': [`SADD K a ${many((i) => `${i}${PADDING}`)}`],
  'large sorted set': [`ZADD K 1 a ${many((i) => `${i} ${i}${PADDING}`)}`],
  'large list': [`RPUSH K a ${many((i) => `${i}${PADDING}`)}`],
  stream: ['XADD K 1-1 a 1', `XADD K 2-1 b ${random(3_000)}`, `XADD K 3-1 c ${random(3_000)}`],
  'large document': [
    `JSON.SET K $ {"a":[1,2,3],"b":true,"n":5,"s":"x","z":"${Buffer.from(random(50_000)).toString('base64')}"}`,
  ],
};
const STATES = [
  { form: 'absent', fate: 'present' },
  ...Object.keys(FORMS).flatMap((form) => ['present', 'expired'].map((fate) => ({ form, fate }))),
  { form: 'fragments', fate: 'half evicted' },
];
const CONTEXTS: Readonly<Record<string, (command: string) => readonly string[]>> = {
  alone: PIPELINES.alone,
  staged: PIPELINES.alone,
  'in a transaction': PIPELINES['multi+string'],
  'across partitions': (command) => ['MULTI', command, `INCR ${OTHER_TAG}counter`, 'EXEC'],
  'in a script': PIPELINES.script,
};
const CASES = STATES.flatMap((state) => Object.keys(CONTEXTS).map((context) => ({ ...state, context })));

/** Returns a line for each case, with its replies and the contents of its keys afterwards. */
async function observeRow(row: Row, cases: typeof CASES, isDegraded: boolean): Promise<readonly string[]> {
  const cluster = await DegradedCluster.start();
  const given = row.text.split('; ').slice(0, -1);
  const expand = (lines: readonly string[], i: number): Words[] => lines.map((line) => wordsOf(line, `${TAG}${i}:`));
  const prepare = (isOld: boolean): Words[] =>
    cases.flatMap(({ form, fate }, i) => {
      const lines = [...(FORMS[form] ?? []), ...given, ...(fate === 'expired' ? [`PEXPIRE K ${TTL_MS}`] : [])];
      return form.endsWith('old head') === isOld ? expand(lines, i) : [];
    });
  try {
    await cluster.send([['FUNCTION', 'LOAD', LIBRARY], ['SCRIPT', 'LOAD', SCRIPT], ...prepare(true)]);
    cluster.upgrade(SAMPLE.repeat(9));
    await cluster.send(prepare(false));
    if (isDegraded) await cluster.failOver();
    cluster.passedMs = 2 * TTL_MS;
    const lines: string[] = [];
    for (const [i, { form, fate, context }] of cases.entries()) {
      const [key = '', other = ''] = wordsOf('K O', `${TAG}${i}:`);
      if (fate === 'half evicted') {
        await cluster.send([['APPEND', key, 'x']]);
        cluster.evict(key);
      }
      const pipeline = expand(CONTEXTS[context]?.(row.command.join(' ')) ?? [], i);
      Object.assign(cluster.port.node, { alwaysStages: context === 'staged' });
      const replies = showReplies(row, { pipeline, context: 'alone' }, await cluster.send(pipeline));
      Object.assign(cluster.port.node, { alwaysStages: false });
      const contents = await cluster.drive(inspect(cluster.socket, row, [key, other]));
      // These commands pick elements at random, or return as many as are at hand.
      const isRandom = /RAND|SPOP|SCAN/.test(row.text) && fate === 'present';
      lines.push(`${form}, ${fate}, ${context}: ${isRandom ? replies.charAt(0) : [replies, ...contents].join(' | ')}`);
    }
    return lines;
  } finally {
    await cluster.stop();
  }
}

let restore: () => void;
beforeAll(() => void (restore = withoutBackgroundWork()));
afterAll(() => restore());

async function compare(row: Row, cases: typeof CASES): Promise<void> {
  const healthy = await observeRow(row, cases, false);
  expect(healthy.filter((line) => /-(TRYAGAIN|CLUSTERDOWN|OOM)/.test(line))).toEqual([]);
  expect(await observeRow(row, cases, true)).toEqual(healthy);
}

test.each(MATRIX.map((row, index) => [row.text, row, index] as const))('%s', (_, row, index) =>
  compare(
    row,
    CASES.filter((_case, i) => (SEED + index + i) % STRIDE === 0),
  ),
);

test.each(MATRIX.filter(({ text }) => /^(SETRANGE|SETBIT|JSON.SET) /.test(text)))(
  'a committed patch is not mistaken for one of an evicted key: $text',
  (row) =>
    compare(
      row,
      CASES.filter(({ fate, context }) => fate === 'present' && context === 'across partitions'),
    ),
);
