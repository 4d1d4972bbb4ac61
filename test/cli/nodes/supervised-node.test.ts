/** Tests what the nodes of `cluster start` inherit from the parent process. */
import { expect, test } from 'vitest';
import { sharedEnvironment } from '../../../src/cli/nodes/supervised-node.js';

test('what is meant for one node, as in the Docker image, does not reach all of them', () => {
  const image = {
    DCACHE_LISTEN: '0.0.0.0:7101',
    DCACHE_CONTROL_LISTEN: '0.0.0.0:7201',
    DCACHE_HTTP_LISTEN: '0.0.0.0:7401',
  };
  const service = { DCACHE_ID: 'n1', DCACHE_PEERS: 'n1=n1:7201,n2=n2:7201', DCACHE_ADVERTISE_HOST: 'n1' };
  const shared = { PATH: '/bin', DCACHE_LOG_FORMAT: 'json', DCACHE_MAX_MEMORY: '1gb', DCACHE_REDIS_LISTEN: 'off' };
  expect(sharedEnvironment({ ...image, ...service, ...shared })).toEqual(shared);
});
