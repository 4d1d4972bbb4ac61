/** Short nemesis runs with Redis clients. redis-long.test.ts uses more nodes and more time. */
import { testOverRedis } from './redis-runs.js';

testOverRedis('redis', { mode: 'raft', nodes: 3, code: undefined }, 3, 5);
testOverRedis('redis-cluster', { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } }, 3, 5);
