/** Tests all protocols on the usual five nodes. */
import { startProcesses } from './processes.js';
import { GRPC, REDIS } from './protocols.js';
import { describeKv } from './suite.js';

describeKv(
  'an ecc cluster of five nodes, RS(3,2)',
  () => startProcesses({ mode: 'ecc', nodes: 5, code: { k: 3, m: 2 } }),
  { losses: 2, upToLimits: [GRPC, REDIS] },
);
