import { expect, test } from 'vitest';
import { endpointsFlag, withConnectionArgs } from '../../../../src/service/reports/status/typed-commands.js';

const CONNECTION = { program: '/opt/dcache', flags: ' --tls-ca /tls/ca.crt' };

test.each([
  ['see `dcache cluster status`', 'see `/opt/dcache cluster status --tls-ca /tls/ca.crt`'],
  [
    'go on without it: dcache cluster recover --accept-data-loss',
    'go on without it: /opt/dcache cluster recover --tls-ca /tls/ca.crt --accept-data-loss',
  ],
  ["    '/my apps/dcache' kv get fruit", "    '/my apps/dcache' kv get --tls-ca /tls/ca.crt fruit"],
  ['start a cluster with `dcache cluster start`', 'start a cluster with `/opt/dcache cluster start`'],
  ['dcache node start --id n1 --max-memory 1gb', 'dcache node start --id n1 --max-memory 1gb'],
  ['the dcache cluster is up', 'the dcache cluster is up'],
])('%s', (reported, expected) => {
  expect(withConnectionArgs(CONNECTION, reported)).toBe(expected);
});

test('a cluster is named only if commands would not find it by default', () => {
  const nodes = ['10.0.0.1:7101', '10.0.0.2:7101'].map((clientAddress) => ({ nodeId: 'n1', up: true, clientAddress }));
  expect(endpointsFlag(nodes)).toBe(' --endpoints 10.0.0.1:7101,10.0.0.2:7101');
  expect(endpointsFlag([...nodes, { nodeId: 'n2', up: true, clientAddress: '127.0.0.1:7102' }])).toBe('');
  expect(endpointsFlag([{ nodeId: 'n2', up: true, clientAddress: '127.0.0.1:8102' }])).toBe(' --base-port 8100');
  expect(endpointsFlag([])).toBe('');
});
