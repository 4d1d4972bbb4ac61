/** Tests the client library on the smallest cluster that tolerates a failure. */
import { startProcesses } from './processes.js';
import { GRPC } from './protocols.js';
import { describeKv } from './suite.js';

describeKv(
  'an ecc cluster of three nodes, RS(2,1)',
  () => startProcesses({ mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }),
  { losses: 1, protocols: [GRPC] },
);
