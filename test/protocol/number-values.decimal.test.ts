import fc from 'fast-check';
import { expect, test } from 'vitest';
import { formatDecimal, parseDecimal } from '../../src/protocol/number-values.js';
import { formatRulesOf } from '../../src/core/store/formats.js';
import { NO_LIMIT } from '../../src/core/store/reclaim/memory-limiter.js';
import { SegmentKvStore } from '../../src/core/store/segment-kv-store.js';

function sum(terms: readonly string[]): string {
  return formatDecimal(
    terms.map(parseDecimal).reduce<bigint>((total, term) => {
      if (term === undefined) throw new Error(`one of ${terms.join(' ')} is not a number`);
      return total + term;
    }, 0n),
  );
}

test.each([
  [['1', '-1.1'], '-0.1'],
  [['0.1', '0.2'], '0.3'],
  [['3.0', '1'], '4'],
  [['5.0e3', '2.0e2'], '5200'],
  [['10', '-10'], '0'],
  [['-0', '0'], '0'],
  [['.5', '5.', '+1'], '6.5'],
  [['1e-17', '0'], '0.00000000000000001'],
  [['1e-18', '0'], '0'],
  [['1E2', '0'], '100'],
  [['3', '0.0000000000000000049'], '3'],
])('the sum of %j is %s', (terms, total) => {
  expect(sum(terms)).toBe(total);
});

test.each(['', '.', 'e5', '1e', '1.2.3', '0x10', 'nan', 'inf', ' 1', '1 ', '1\n', '--1', '1e309', '9999e307', '1,5'])(
  '%j is not a number',
  (text) => {
    expect(parseDecimal(text)).toBeUndefined();
  },
);

test('a text so long that parsing it would block a node is not a number', () => {
  expect(parseDecimal(`0.${'1'.repeat(1_000_000)}`)).toBeUndefined();
  expect(parseDecimal('1'.repeat(1_000_000))).toBeUndefined();
});

test('a formatted number parses to the same number', () => {
  fc.assert(
    fc.property(fc.bigInt({ min: -(10n ** 40n), max: 10n ** 40n }), (units) => {
      expect(parseDecimal(formatDecimal(units))).toBe(units);
    }),
  );
});

test('a log from before cluster version 12 still refuses additions to hexadecimal values', () => {
  const store = new SegmentKvStore();
  const [key, hash, value] = [Buffer.from('k'), Buffer.from('h'), Buffer.from('0x7')];
  store.apply({ type: 'append', key, value });
  store.apply({ type: 'change-hash', key: hash, change: { type: 'set', fields: [{ name: key, value }] } });
  const addAt = (level: number): readonly string[] => {
    store.setMemoryRules({ ...NO_LIMIT, ...formatRulesOf(level) });
    return [
      store.apply({ type: 'add', key, delta: '1' }).type,
      store.apply({ type: 'change-hash', key: hash, change: { type: 'add', name: key, delta: '1' } }).type,
    ];
  };
  expect(addAt(5)).toEqual(['rejected', 'rejected']);
  expect(addAt(6)).toEqual(['add', 'change-hash']);
});
