/**
 * Tests the configurations and input that a cluster in ecc mode refuses. It gives the reason, and nothing else is
 * affected.
 */
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { expect } from 'vitest';
import { parseAddress } from '../../src/base/address.js';
import { eccScene, untilRedundant } from './ecc-scene.js';
import { setText } from './harness.js';

eccScene(
  'a node of another mode or another code is not listened to, and both are named',
  async (scene) => {
    await scene.plan(...scene.founders);
    await Promise.all(['n1', 'n2'].map((id) => scene.start(id)));

    const raft = scene.spawn('n3 in raft mode', [
      ...['node', 'start', '--mode', 'raft', '--id', 'n3', '--data-dir', 'raft-n3'],
      ...['--peers', scene.founders.map((id) => `${id}=${scene.planOf(id).control}`).join(',')],
      ...[
        '--listen',
        scene.planOf('n3').client,
        '--control-listen',
        scene.planOf('n3').control,
        '--http-listen',
        'off',
      ],
    ]);
    await raft.waitForOutput('start all nodes of a cluster with the same --mode');
    await raft.kill();

    const narrow = await scene.start('n3', { k: '3', m: '0' });
    await narrow.waitForOutput('start all nodes of a cluster with the same k and m');
    expect(narrow.output).toMatch(/n\d runs with RS\(\d,\d\), n\d with RS\(\d,\d\)/);
    await narrow.kill();

    await scene.start('n3');
    await scene.untilServing();
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

eccScene(
  'garbage on the data port changes nothing',
  async (scene) => {
    await scene.startAll();
    const before = await untilRedundant(scene);
    const client = scene.client();
    await setText(client, 'fruit', 'cherry');

    const frames = [randomBytes(64), Buffer.alloc(1024), Buffer.from('GET / HTTP/1.1\r\n\r\n'), randomBytes(1_000_000)];
    for (const id of scene.founders) for (const bytes of frames) await shout(scene.planOf(id).data, bytes);

    expect(await client.get('fruit')).toBe('cherry');
    await client.set('fruit', 'plum');
    const after = await untilRedundant(scene);
    expect(after.map?.groups).toEqual(before.map?.groups);
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

/** Sends unsolicited bytes, and waits until the peer closes the connection. */
function shout(address: string, bytes: Uint8Array): Promise<void> {
  const { host, port } = parseAddress(address) ?? { host: '', port: 0 };
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    socket.on('error', () => undefined); // closed in the middle of our message
    socket.once('close', () => resolve());
    socket.resume();
    socket.end(bytes);
  });
}
