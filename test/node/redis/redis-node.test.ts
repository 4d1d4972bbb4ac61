/** Tests which clients the Redis port of a node serves. */
import { expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { PLAIN } from '../../../src/net/security/dialer.js';
import { NodeBackups } from '../../../src/node/backup/node-backups.js';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';
import type { NodePlane } from '../../../src/node/node-plane.js';
import { describeNode } from '../../../src/node/redis/redis-node.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';
import { newPubSub } from '../../support/fake-pubsub.js';
import { fakeRegistries } from '../../support/fake-registries.js';
import { fakeSettings } from '../../support/fake-settings.js';

const TLS = { tlsCert: 'n1.pem', tlsKey: 'n1-key.pem', tlsCa: 'ca.pem' };

test.each<[string, NodeOptions, boolean]>([
  ['on loopback, every client', {}, false],
  ['beyond it in plain text, users only', { redisListen: '10.0.0.1:7501' }, true],
  [
    'beyond it with a secret between the nodes alone, users only',
    { redisListen: '0.0.0.0:7501', clusterSecretFile: 'x' },
    true,
  ],
  ['beyond loopback with TLS, every client', { redisListen: '10.0.0.1:7501', ...TLS }, false],
  ['beyond loopback if the operator allows it, every client', { redisListen: '10.0.0.1:7501', insecure: true }, false],
])('%s', (_, options, isForUsers) => {
  const config = resolveConfig({ mode: 'raft', ...options }, 1);
  const plane = { storeStats: { bytes: 0 }, currentView: undefined } as unknown as NodePlane;
  const { service } = new FakeCache(() => Promise.reject(new Error('unexpected request')));
  const scripts = new NodeScripts(NULL_LOGGER, () => NEWEST_CLUSTER_VERSION);
  const [registry] = fakeRegistries();
  const parts = {
    config,
    settings: fakeSettings(config),
    plane,
    service,
    scripts,
    registry,
    pubSub: newPubSub(service.topology),
    backups: new NodeBackups({
      totals: { writes: 0 },
      dataFolder: 'data',
      dialer: PLAIN,
      report: () => NO_ADMIN.clusterReport(),
      logger: NULL_LOGGER,
    }),
    runId: '',
  };
  const { requiresAuth } = describeNode(parts, config.redis?.listen ?? '', { serverMode: 'standalone' });
  expect(requiresAuth).toBe(isForUsers);
});
