/** Tests which ports require authentication. test/deploy/recipes.test.ts tries every port from another machine. */
import { expect, test } from 'vitest';
import { resolveConfig } from '../../src/node/config/config.js';
import type { NodeOptions } from '../../src/node/config/node-options.js';
import { checkNodePorts, requiresAuth } from '../../src/node/exposure.js';

const TLS = { tlsCert: 'n1.pem', tlsKey: 'n1-key.pem', tlsCa: 'ca.pem' };
const SECRET = { clusterSecretFile: 'secret' };

const check = (options: NodeOptions): void => checkNodePorts(resolveConfig(options, 1));

test.each(['127.0.0.1', '127.8.0.2', '[::1]', 'localhost'])('a port on %s serves anonymous clients', (host) => {
  expect(requiresAuth({ isInsecure: false }, `${host}:7101`)).toBe(false);
});

test.each(['10.0.0.1', '0.0.0.0', '[::]', 'cache', '127.example.com'])(
  'a port on %s requires authentication unless the node is insecure',
  (host) => {
    expect([false, true].map((isInsecure) => requiresAuth({ isInsecure }, `${host}:7101`))).toEqual([true, false]);
  },
);

test.each([
  ['--listen', { listen: '10.0.0.1:7101' }],
  ['--control-listen', { controlListen: '10.0.0.1:7201' }],
  ['--data-listen', { dataListen: '10.0.0.1:7301' }],
])('a node with %s beyond loopback starts only if nodes authenticate, or if it is insecure', (flag, port) => {
  expect(() => check(port)).toThrow(new RegExp(`${flag} 10.*--cluster-secret-file.*--insecure`));
  expect(() => check({ ...port, ...SECRET, tlsMode: 'off' })).toThrow(flag);
  expect(() => check({ ...port, ...SECRET, tlsMode: 'prefer' })).toThrow(/prefer.*--insecure/);
  for (const options of [SECRET, TLS, { insecure: true }]) check({ ...port, ...options });
});

test('a node starts without a secret if only ports for clients are beyond loopback', () => {
  check({ httpListen: '0.0.0.0:7401', redisListen: '10.0.0.1:7501' });
});
