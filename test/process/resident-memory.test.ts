/** Tests that real nodes return the memory of deleted values to the operating system. */
import { expect, test } from 'vitest';
import { residentBytesOf } from '../../src/bench/measure/proc.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { playScene } from './harness.js';

const MIB = 2 ** 20;
const VALUES = 150;
const SHAPES: readonly ClusterShape[] = [
  { mode: 'raft', nodes: 1 },
  { mode: 'ecc', nodes: 3 },
];

// The test reads /proc, which only Linux has.
test.each(SHAPES)('nodes of $mode mode shrink when their values are deleted', NEEDS_LINUX, (shape) =>
  playScene(async (scene) => {
    await scene.startAll();
    await scene.untilServing();
    const socket = await RedisSocket.open(scene.planOf('n1').redis);
    const value = 'x'.repeat(MIB);
    for (let i = 0; i < VALUES; i++) {
      await scene.until('a value is written', async () => (await socket.ask('SET', `key${i}`, value)) === '+OK\r\n');
    }
    // RS(2,1) holds each value one and a half times.
    const heldBytes = VALUES * MIB * (shape.mode === 'ecc' ? 1.5 : 1);
    const fullBytes = residentBytesOf(scene.pids);
    expect(fullBytes).toBeGreaterThan(heldBytes);
    const bound = fullBytes - 0.85 * heldBytes;
    await scene.until('all keys are deleted', async () => (await socket.ask('FLUSHALL')) === '+OK\r\n');
    socket.close();
    await scene.until('the nodes have shrunk', () => residentBytesOf(scene.pids) < bound);
  }, shape),
);
