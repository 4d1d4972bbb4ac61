/** Tests that real nodes return the memory of deleted values to the operating system. */
import { expect, test } from 'vitest';
import { residentBytesOf } from '../../src/bench/measure/proc.js';
import { noise } from '../support/noise.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { runScenario } from './harness.js';

const MIB = 2 ** 20;
const VALUES = 150;
const SHAPES: readonly ClusterShape[] = [
  { mode: 'raft', nodes: 1 },
  { mode: 'ecc', nodes: 3 },
];

// The test reads /proc, which only Linux has.
test.each(SHAPES)('nodes of $mode mode shrink when their values are deleted', NEEDS_LINUX, (shape) =>
  runScenario(async (scenario) => {
    await scenario.startAll();
    await scenario.untilServing();
    const socket = await RedisSocket.open(scenario.planOf('n1').redis);
    for (let i = 0; i < VALUES; i++) {
      const value = noise(i, MIB);
      await scenario.until('a value is written', async () => (await socket.ask('SET', `key${i}`, value)) === '+OK\r\n');
    }
    // RS(2,1) holds each value one and a half times.
    const heldBytes = VALUES * MIB * (shape.mode === 'ecc' ? 1.5 : 1);
    const fullBytes = residentBytesOf(scenario.pids);
    expect(fullBytes).toBeGreaterThan(heldBytes);
    const bound = fullBytes - 0.85 * heldBytes;
    await scenario.until('all keys are deleted', async () => (await socket.ask('FLUSHALL')) === '+OK\r\n');
    socket.close();
    await scenario.until('the resident memory of the nodes has dropped', () => residentBytesOf(scenario.pids) < bound);
  }, shape),
);
