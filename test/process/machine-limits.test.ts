/** Tests nodes under an open-file limit and under a cgroup memory limit. */
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { parseAddress } from '../../src/base/address.js';
import { planConnections } from '../../src/net/security/connection-limits.js';
import type { Child, ChildOptions } from '../support/child.js';
import { noise } from '../support/noise.js';
import { DCACHE, type ClusterShape } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { NEEDS_LINUX, needs } from '../support/requirements.js';
import { retryTransient } from '../support/retry-transient.js';
import { untilRedundant } from './ecc-scenario.js';
import { readAll, Scenario } from './harness.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const RAFT: ClusterShape = { mode: 'raft', nodes: 3 };
const MIB = 1024 ** 2;
const MAY_MOUNT = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', '/sys/fs/cgroup']).status === 0;

/** Starts its nodes through a shell script that ends with `exec "$@"`. */
class LimitedScenario extends Scenario {
  script: string | undefined;

  override spawn(name: string, args: readonly string[], options: Partial<ChildOptions> = {}): Child {
    if (this.script === undefined || args[0] !== 'node') return super.spawn(name, args, options);
    const file = join(this.folder, `start-${name}.sh`);
    writeFileSync(file, this.script);
    return super.spawn(name, [process.execPath, DCACHE, ...args], { ...options, program: 'sh' }, file);
  }
}

async function withScenario(shape: ClusterShape, run: (scenario: LimitedScenario) => Promise<void>): Promise<void> {
  const scenario = new LimitedScenario(shape);
  try {
    await run(scenario);
  } finally {
    await scenario.close();
  }
}

async function ask(address: string, ...command: (string | Uint8Array)[]): Promise<string> {
  const socket = await RedisSocket.open(address);
  try {
    return await socket.ask(...command);
  } finally {
    socket.close();
  }
}

/** Opens connections that send nothing, and stay open even after the node has closed its side. */
async function leak(address: string, count: number): Promise<Socket[]> {
  const { host, port = 0 } = parseAddress(address) ?? {};
  const sockets: Socket[] = [];
  while (sockets.length < count) {
    const socket = connect({ host, port, allowHalfOpen: true }).on('error', () => socket.destroy());
    sockets.push(socket);
    await new Promise((resolve) => socket.once('connect', resolve).once('close', resolve));
  }
  return sockets;
}

test.each([
  { shape: ECC, flags: { persist: 'always' } },
  { shape: RAFT, flags: { 'snapshot-bytes': '1000000' } },
])(
  '$shape.mode mode: leaked connections leave descriptors for the disk and for peers',
  NEEDS_LINUX,
  ({ shape, flags }) =>
    withScenario(shape, async (scenario) => {
      scenario.script = 'ulimit -n 512; exec "$@"';
      await scenario.startAll(flags);
      const full = shape.mode === 'raft' ? await scenario.leader() : 'n1';
      const [other = ''] = scenario.founders.filter((id) => id !== full);
      const { redis, client, http } = scenario.planOf(full);
      expect(await ask(redis, 'INFO', 'clients')).toContain(`maxclients:${planConnections(512).clients}\r`);
      const leaked = [...(await leak(redis, 520)), ...(await leak(client, 200)), ...(await leak(http, 200))];

      const isRefused = async (): Promise<boolean> =>
        (await ask(redis, 'PING')).startsWith('-ERR max number of clients reached');
      await scenario.until('Redis clients are refused', isRefused);
      await expect(scenario.client(full).count({ timeoutMs: 2_000 })).rejects.toThrow('max number of clients reached');

      // The other node forwards these over connections that it has yet to make, and they fill several journal files or snapshots.
      for (let i = 0; i < 100; i++) {
        const value = noise(i, 300_000);
        await scenario.until(
          'a write succeeds',
          async () => (await ask(scenario.planOf(other).redis, 'SET', `key ${i}`, value)) === '+OK\r\n',
        );
      }
      expect((await scenario.status(full))?.up).toBe(3);
      expect(scenario.node(full).output).not.toContain('EMFILE');

      for (const socket of leaked) socket.destroy();
      await scenario.until('Redis clients are served again', async () => !(await isRefused()));
    }),
);

/** Shows the node a cgroup limit, in a mount namespace of its own. Nothing enforces it. */
function underCgroup(mib: number): string {
  const files =
    'mkdir /sys/fs/cgroup/memory; cd /sys/fs/cgroup; echo $0 > memory.max; echo $0 > memory/memory.limit_in_bytes; cd -';
  return `exec unshare --mount sh -ec 'mount -t tmpfs none /sys/fs/cgroup; ${files}; exec "$@"' ${mib * MIB} "$@"`;
}

describe('under a cgroup limit', needs('root, for a mount namespace', MAY_MOUNT), () => {
  const KEYS = Array.from({ length: 240 }, (_, i) => `key ${i}`);
  const valueOf = (key: string): string => key.padEnd(300_000, '.');

  test('nodes derive their memory limit, show it, and refuse writes at it', () =>
    withScenario(ECC, async (scenario) => {
      scenario.script = underCgroup(3 * 260);
      await scenario.startAll({ compression: 'off' });
      await scenario
        .node('n1')
        .waitForOutput('the memory limit is 44.0 MiB, derived from the cgroup limit of 780.0 MiB, which 3 nodes share');
      expect(await ask(scenario.planOf('n1').redis, 'INFO', 'memory')).toContain(`maxmemory:${44 * MIB}\r`);
      expect((await scenario.cli(['cluster', 'status'])).stdout).toContain('memory limit: 44.0 MiB at n1, n2, n3');
      const client = scenario.client();
      const fill = async (): Promise<void> => {
        for (const key of KEYS) await retryTransient(() => client.set(key, valueOf(key)));
      };
      await expect(fill()).rejects.toMatchObject({ code: 'STORE_FULL' });
    }));

  test('a cluster that was founded without a limit, and so with many groups, takes writes under a small one', () =>
    withScenario(ECC, async (scenario) => {
      await scenario.startAll({ 'max-memory': 'off' });
      await untilRedundant(scenario);
      await scenario.cli(['cluster', 'stop']);
      await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
      scenario.script = underCgroup(3 * 80);
      await Promise.all(scenario.founders.map((id) => scenario.start(id, { 'max-memory': 'auto' })));
      await untilRedundant(scenario);
      await retryTransient(() => scenario.client().mset(KEYS.map((key) => [key, key])));
      expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS);
    }));

  test.each([ECC, RAFT])('$mode mode: data above the derived limit are not evicted by a restart or a resync', (shape) =>
    withScenario(shape, async (scenario) => {
      const untilFullyRedundant = (): Promise<unknown> =>
        shape.mode === 'ecc' ? untilRedundant(scenario) : scenario.untilServing();
      const derived = { 'max-memory': 'auto', eviction: 'lru' };
      await scenario.startAll({ 'max-memory': 'off', compression: 'off' });
      const client = scenario.client();
      for (const key of KEYS) await retryTransient(() => client.set(key, valueOf(key)));
      await untilFullyRedundant();
      await scenario.cli(['cluster', 'stop']);
      await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));

      scenario.script = underCgroup(3 * 260);
      await Promise.all(scenario.founders.map((id) => scenario.start(id, derived)));
      await untilFullyRedundant();
      await scenario.node('n2').kill();
      await scenario.start('n2', derived);
      await untilFullyRedundant();
      for (let i = 0; i < 20; i++) await retryTransient(() => scenario.client().set(`new ${i}`, 'value'));
      const values = await readAll(scenario, scenario.client(), KEYS);
      expect(KEYS.filter((key, i) => values[i] !== valueOf(key))).toEqual([]);
      expect(await scenario.client().delete('key 0')).toBe(true);
      if (shape.mode === 'ecc')
        expect(scenario.node('n2').output).toContain('the existing data exceeds the derived memory limit');
    }),
  );
});
