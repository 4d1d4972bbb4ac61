import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { connectionArgs } from '../../../src/cli/hints/connection-hints.js';

test('the suggested command inherits only the connection flags of this one', () => {
  const typed = 'cluster recover n3 -e 10.0.0.1:7101 --tls-ca=ca.crt --user ann --wait 5s --tls'.split(' ');
  expect(connectionArgs(typed)).toBe(` --endpoints 10.0.0.1:7101 --tls-ca ${resolve('ca.crt')} --user ann --tls`);
  expect(connectionArgs(['cluster', 'status', '--json'])).toBe('');
});
