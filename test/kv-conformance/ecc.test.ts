/** Tests a wider erasure code with the client library, and all protocols on a single node. */
import { startProcesses } from './processes.js';
import { GRPC } from './protocols.js';
import { describeKv } from './suite.js';

describeKv(
  'an ecc cluster of six nodes, RS(4,2)',
  () => startProcesses({ mode: 'ecc', nodes: 6, code: { k: 4, m: 2 } }),
  { losses: 2, protocols: [GRPC] },
);
describeKv('a single ecc node, RS(1,0)', () => startProcesses({ mode: 'ecc', nodes: 1 }));
