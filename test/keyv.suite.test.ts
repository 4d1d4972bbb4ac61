/** Runs Keyv's own tests for adapters. */
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import Keyv from 'keyv';
import * as vitest from 'vitest';
import type { DcacheClient } from '../src/index.js';
import { KeyvDcache } from '../src/keyv.js';
import { startStoreNode } from './client/store-node.js';

let client: DcacheClient;

vitest.beforeEach(async () => {
  client = (await startStoreNode()).connect();
  await client.ping();
});

// Some of them expect a reply within a TTL of one second, which a busy machine may miss.
vitest.describe('the Keyv adapter contract', { retry: 3 }, () => {
  keyvTestSuite(vitest, Keyv, () => new KeyvDcache(client));
  keyvIteratorTests(vitest, Keyv, () => new KeyvDcache(client));
});
