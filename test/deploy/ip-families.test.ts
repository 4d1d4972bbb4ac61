/** Runs nodes with the environment of the image and the compose file on networks with IPv4, IPv6 and both. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { read } from '../docs/pages.js';
import { needs } from '../support/requirements.js';
import { until } from '../support/until.js';
import { CAN_SIMULATE, type Machine, Network } from './machines.js';

const NUMBERS = [1, 2, 3];
const OPTIONS = {
  ...needs('namespaces with IPv6', CAN_SIMULATE && existsSync('/proc/net/if_inet6')),
  timeout: 180_000,
};

const dockerfile = read('deploy/Dockerfile');
const compose = parse(read('deploy/compose.ecc.yaml'), { merge: true }) as { 'x-environment': Record<string, string> };
const LISTEN: Readonly<Record<string, string>> = Object.fromEntries([
  ...[...dockerfile.matchAll(/(DCACHE_\w*LISTEN)=(\S+)/g)].map(([, name = '', value = '']) => [name, value] as const),
  ...Object.entries(compose['x-environment']).filter(([name]) => name.endsWith('LISTEN')),
]);
const [, , HEALTH_CHECK = ''] = JSON.parse(/^HEALTHCHECK[^]*?CMD (\[.*\])$/m.exec(dockerfile)?.[1] ?? '') as string[];

const v4 = (number: number): string => `10.0.0.${number}`;
const v6 = (number: number): string => `fd00::${number}`;
const withPort = (host: string, port: number | string): string =>
  host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;

interface Case {
  readonly name: string;
  readonly families: readonly ((number: number) => string)[];
  /** Returns the host that a node advertises. */
  readonly hostOf: (number: number) => string;
  readonly hasKernelSupport?: false;
}

const CASES: readonly Case[] = [
  { name: 'IPv6 only', families: [v6], hostOf: v6 },
  { name: 'both families', families: [v4, v6], hostOf: (number) => `n${number}` },
  { name: 'IPv4 on a kernel without IPv6', families: [v4], hostOf: v4, hasKernelSupport: false },
];

async function addMachine(network: Network, number: number, { families }: Case): Promise<Machine> {
  const machine = await network.addMachine(number);
  const hosts = NUMBERS.flatMap((other) => families.map((family) => `${family(other)} n${other}`));
  await machine.run(`printf '%s\\n' '::1 localhost' ${hosts.map((line) => `'${line}'`).join(' ')} >> /etc/hosts`);
  if (families.includes(v6)) await machine.run(`ip address add ${v6(number)}/64 dev eth0 nodad`);
  if (!families.includes(v4)) await machine.run('ip -4 address flush dev eth0');
  return machine;
}

async function withoutIpv6(machine: Machine): Promise<Readonly<Record<string, string>>> {
  await machine.run(`c++ -shared -fPIC -o no-ipv6.so '${join(import.meta.dirname, 'no-ipv6.cc')}'`);
  return { LD_PRELOAD: join(machine.home, 'no-ipv6.so') };
}

for (const one of CASES) {
  test(`a cluster serves every kind of client with ${one.name}`, OPTIONS, async () => {
    const network = new Network();
    onTestFinished(() => network.close());
    const machines = await Promise.all(NUMBERS.map((number) => addMachine(network, number, one)));
    const client = await addMachine(network, 9, one);
    const environment = {
      ...LISTEN,
      ...(one.hasKernelSupport === false && (await withoutIpv6(client))),
      DCACHE_SENTINEL_NAME: 'dcache',
      DCACHE_REDIS_CLUSTER_LISTEN: '[::]:7601',
      DCACHE_PEERS: NUMBERS.map((number) => `n${number}=${withPort(one.hostOf(number), 7201)}`).join(),
    };
    const nodes = machines.map((machine, i) =>
      machine.start(`dcache node start --insecure --id n${i + 1} --advertise-host ${one.hostOf(i + 1)}`, environment),
    );

    for (const family of one.families) {
      const probes = NUMBERS.map((number) => `curl -fsg -m 5 'http://${withPort(family(number), 7401)}/readyz'`);
      await until('all nodes are ready', async () => {
        for (const node of nodes) expect(node.running, node.tail).toBe(true);
        return (await client.start(probes.join('\n')).exited).exitCode === 0;
      });
      const redis = `redis-cli -h ${family(1)}`;
      const info = await client.run(`${redis} -p 7501 client info`);
      expect(info).toContain(` addr=${withPort(family(9), '')}`);
      expect(info).toContain(` laddr=${withPort(family(1), 7501)} `);
      // These keys belong to different nodes, so the client follows redirections.
      const sets = ['a', 'b', 'c', 'd'].map((key) => `${redis} -c -p 7601 set ${key} cherry`);
      expect(await client.run(sets.join('\n'))).toBe('OK\n'.repeat(4));
      const master = await client.run(`${redis} -p 7701 sentinel get-master-addr-by-name dcache`);
      expect(NUMBERS.map((number) => `${one.hostOf(number)}\n7501\n`)).toContain(master);
      const endpoints = `--endpoints '${withPort(family(1), 7101)}'`;
      expect(await client.run(`dcache kv get a ${endpoints}`)).toContain('cherry');
      expect(await client.run(`dcache cluster status ${endpoints}`)).toContain(withPort(one.hostOf(2), 7101));
    }
    await machines[0]?.run(`'${process.execPath}' -e "$CHECK"`, { CHECK: HEALTH_CHECK });
  });
}

test('a node listens on localhost if that has an IPv6 address and the kernel has no IPv6', OPTIONS, async () => {
  const network = new Network();
  onTestFinished(() => network.close());
  const machine = await network.addMachine(1);
  await machine.run('echo ::1 localhost >> /etc/hosts');
  const flags = ['listen', 'control-listen', 'data-listen', 'http-listen', 'redis-listen']
    .map((flag, i) => `--${flag} localhost:${7101 + 100 * i}`)
    .join(' ');
  const node = machine.start(`dcache node start --nodes 1 ${flags}`, await withoutIpv6(machine));
  await node.waitForOutput('serving');
  expect(await machine.run('redis-cli -h 127.0.0.1 -p 7501 ping')).toBe('PONG\n');
});
