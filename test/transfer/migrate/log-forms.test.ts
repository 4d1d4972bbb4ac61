import { expect, test } from 'vitest';
import { isNoOp, toClientCommand } from '../../../src/transfer/migrate/log-forms.js';

test.each([
  ['XADD s MAXLEN = 5 LIMIT 9 1-1 limit 2', 'XADD s MAXLEN = 5 1-1 limit 2'],
  ['XADD limit LIMIT 9 NOMKSTREAM MINID 5 1-1 f v', 'XADD limit NOMKSTREAM MINID 5 1-1 f v'],
  ['XADD s MAXLEN ~ 5 LIMIT 9 1-1 f v', 'XADD s MAXLEN ~ 5 LIMIT 9 1-1 f v'],
  ['XADD s ACKED IDMP maxlen limit 1-1 f v', 'XADD s 1-1 f v'],
  ['XTRIM s MINID = 5-0 LIMIT 9 KEEPREF', 'XTRIM s MINID = 5-0'],
  ['XTRIM s MAXLEN = 5 DELREF', 'XTRIM s MAXLEN = 5 DELREF'],
  ['RESTORE-ASKING k 5 dump ABSTTL', 'RESTORE k 5 dump ABSTTL REPLACE'],
])('%s is sent as %s', (logged, expected) => {
  expect(toClientCommand(logged.split(' ').map((word) => Buffer.from(word))).join(' ')).toBe(expected);
});

test.each([
  ['XADD s IDMPAUTO p * f v', true],
  ['XADD s MAXLEN ~ 5 IDMP p i * f v', true],
  ['XADD s IDMP p * 1-1 f v', false],
  ['XADD s * idmp v', false],
  ['XCFGSET s IDMP-MAXSIZE 5', true],
])('whether %s is skipped is %s', (logged, expected) => {
  expect(isNoOp(logged.split(' ').map((word) => Buffer.from(word)))).toBe(expected);
});
