/**
 * Tests all protocols on the usual five nodes and on a single node, and other erasure codes with the client library
 * only.
 */
import { startProcesses } from './processes.js';
import { GRPC, REDIS } from './protocols.js';
import { describeKv } from './suite.js';

describeKv(
  'an ecc cluster of five nodes, RS(3,2)',
  () => startProcesses({ mode: 'ecc', nodes: 5, code: { k: 3, m: 2 } }),
  { losses: 2, upToLimits: [GRPC, REDIS] },
);
describeKv(
  'an ecc cluster of six nodes, RS(4,2)',
  () => startProcesses({ mode: 'ecc', nodes: 6, code: { k: 4, m: 2 } }),
  { losses: 2, protocols: [GRPC] },
);
describeKv(
  'an ecc cluster of three nodes, RS(2,1)',
  () => startProcesses({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }),
  { losses: 1, protocols: [GRPC] },
);
describeKv('a single ecc node, RS(1,0)', () => startProcesses({ mode: 'ecc', nodes: 1 }));
