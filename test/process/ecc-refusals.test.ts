/**
 * Tests the configurations and input that a cluster in ecc mode refuses. It gives the reason, and nothing else is
 * affected.
 */
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { expect } from 'vitest';
import { parseAddress } from '../../src/base/address.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { setText } from './harness.js';

eccScenario(
  'a node of another mode or another code is not listened to, and both are named',
  async (scenario) => {
    await scenario.plan(...scenario.founders);
    await Promise.all(['n1', 'n2'].map((id) => scenario.start(id)));

    const raft = scenario.spawn('n3 in raft mode', [
      ...['node', 'start', '--mode', 'raft', '--id', 'n3', '--data-dir', 'raft-n3'],
      ...['--peers', scenario.founders.map((id) => `${id}=${scenario.planOf(id).control}`).join(',')],
      ...[
        '--listen',
        scenario.planOf('n3').client,
        '--control-listen',
        scenario.planOf('n3').control,
        '--http-listen',
        'off',
      ],
    ]);
    await raft.waitForOutput('start all nodes of a cluster with the same --mode');
    await raft.kill();

    const mismatched = await scenario.start('n3', { k: '3', m: '0' });
    await mismatched.waitForOutput('start all nodes of a cluster with the same k and m');
    expect(mismatched.output).toMatch(/n\d runs with RS\(\d,\d\), n\d with RS\(\d,\d\)/);
    await mismatched.kill();

    await scenario.start('n3');
    await scenario.untilServing();
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

eccScenario(
  'garbage on the data port changes nothing',
  async (scenario) => {
    await scenario.startAll();
    const before = await untilRedundant(scenario);
    const client = scenario.client();
    await setText(client, 'fruit', 'cherry');

    const frames = [randomBytes(64), Buffer.alloc(1024), Buffer.from('GET / HTTP/1.1\r\n\r\n'), randomBytes(1_000_000)];
    for (const id of scenario.founders) for (const bytes of frames) await sendRaw(scenario.planOf(id).data, bytes);

    expect(await client.get('fruit')).toBe('cherry');
    await client.set('fruit', 'plum');
    const after = await untilRedundant(scenario);
    expect(after.map?.groups).toEqual(before.map?.groups);
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

/** Sends unsolicited bytes, and waits until the peer closes the connection. */
function sendRaw(address: string, bytes: Uint8Array): Promise<void> {
  const { host, port } = parseAddress(address) ?? { host: '', port: 0 };
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    socket.on('error', () => undefined); // closed in the middle of our message
    socket.once('close', () => resolve());
    socket.resume();
    socket.end(bytes);
  });
}
