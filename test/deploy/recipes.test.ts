/** Runs the manual's recipes for separate hosts and systemd as they are printed, on simulated machines. */
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { blocksOf, ROOT } from '../docs/pages.js';
import type { Child } from '../support/child.js';
import { needs } from '../support/requirements.js';
import { CAN_SIMULATE, type Machine, Network, untilReady } from './machines.js';

const HOSTS_PAGE = 'docs/operations/deployment.md';
/** The only line that a reader changes. */
const FIRST_LINE = 'ID=n1 ADDRESS=10.0.0.1\n';

function blockWith(page: string, part: string): string {
  return blocksOf(page).find(({ text }) => text.includes(part))?.text ?? expect.fail(`${page} lacks ${part}`);
}

/** Runs the recipe, and then starts the installed unit with its variables and credentials, as systemd would. */
async function startService(machine: Machine, recipe: string): Promise<Child> {
  copyFileSync(join(ROOT, 'deploy/dcache.service'), join(machine.home, 'dcache.service'));
  writeFileSync(join(machine.home, 'systemctl'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });
  expect(await machine.run(recipe)).toBe('enable --now dcache\n');
  const path = '/etc/systemd/system/dcache.service';
  const warnings = await machine.run(`! command -v systemd-analyze >/dev/null || systemd-analyze verify ${path} 2>&1`);
  expect(warnings).not.toContain('dcache.service');

  const unit = await machine.run(`cat ${path} ${path}.d/*.conf`);
  const values = (key: string): string[] => unit.match(new RegExp(`(?<=^${key}=).*`, 'gm')) ?? [];
  const script = [
    'cd /; set -a',
    ...values('StateDirectory').map((name) => `mkdir /var/lib/${name}`),
    ...values('LoadCredential').map((credential) => {
      const [name, source] = credential.split(':');
      return `install -D -m 400 ${source} /run/credentials/dcache.service/${name}`;
    }),
    ...values('Environment'),
    ...values('EnvironmentFile').map((file) => `. ${file.replace(/^-/, '')}`),
    ...values('ExecStart'),
  ];
  return machine.start(script.join('\n'));
}

/** Asks each port for clients at 10.0.0.1 without credentials. */
async function expectClosed(client: Machine, isTls = false): Promise<void> {
  for (const command of [
    'kv get fruit',
    'kv clear --yes',
    'cluster status',
    'user set thief --role admin --no-password',
  ]) {
    const output = await client.run(
      `! dcache ${command} --endpoints 10.0.0.1:7101 ${isTls ? '--tls-ca ca.pem' : ''} 2>&1`,
    );
    expect(output).toContain('requires authentication');
  }
  for (const port of [7501, 7601, 7701]) {
    const output = await client.run(`redis-cli -h 10.0.0.1 -p ${port} ${isTls ? '--tls --cacert ca.pem' : ''} info`);
    expect(output).toContain('NOAUTH');
  }
  for (const path of ['', 'overview.json', 'metrics']) {
    const url = `${isTls ? '--cacert ca.pem https' : 'http'}://10.0.0.1:7401/${path}`;
    expect(await client.run(`curl -s -o /dev/null -w '%{http_code}' ${url}`)).toBe('401');
  }
}

describe('the recipe', needs('network and mount namespaces, and iproute2', CAN_SIMULATE), () => {
  it.each([
    { name: 'separate hosts', page: HOSTS_PAGE, start: (machine: Machine, recipe: string) => machine.start(recipe) },
    { name: 'systemd', page: 'deploy/README.md', start: startService },
  ])('for $name serves authenticated clients on another machine', async ({ page, start }) => {
    const network = new Network();
    onTestFinished(() => network.close());
    const client = await network.addMachine(9);
    await client.run(blockWith(page, '> cluster-secret'));
    const nodes = await Promise.all(
      [1, 2, 3].map(async (i) => {
        const machine = await network.addMachine(i);
        copyFileSync(join(client.home, 'cluster-secret'), join(machine.home, 'cluster-secret'));
        return start(machine, blockWith(page, FIRST_LINE).replace(FIRST_LINE, `ID=n${i} ADDRESS=${machine.address}\n`));
      }),
    );
    await untilReady(client, nodes);
    await expectClosed(client);
    await client.run(blockWith(HOSTS_PAGE, 'dcache user set'));
    expect(await client.run(blockWith(HOSTS_PAGE, 'REDISCLI_AUTH'))).toBe('OK\ncherry\n');

    const cli = 'REDISCLI_AUTH=$(cat shop-password) redis-cli -h 10.0.0.3 --user shop';
    expect(await client.run(`${cli} -p 7601 -c get fruit`)).toBe('cherry\n');
    const master = await client.run(`${cli} -p 7701 sentinel get-master-addr-by-name mymaster`);
    expect(master).toMatch(/^10\.0\.0\.[123]\n7501\n$/);
    await expectClosed(client);
  });

  it('with certificates serves no anonymous client either, and takes its first user from a node certificate', async () => {
    const network = new Network();
    onTestFinished(() => network.close());
    const machine = await network.addMachine(1);
    await machine.run('dcache tls init n1=10.0.0.1 --dir .');
    const own = '--tls-ca ca.pem --tls-cert n1.pem --tls-key n1-key.pem';
    const recipe = blockWith(HOSTS_PAGE, FIRST_LINE)
      .replace(/,n2=\S+/, '')
      .replace('--cluster-secret-file cluster-secret', own);
    await untilReady(machine, [machine.start(recipe)], 'https');

    await expectClosed(machine, true);
    await machine.run(`echo long-password > password
      dcache user set root --role admin --new-password-file password --endpoints 10.0.0.1:7101 ${own}`);
    const login = '--user root --password-file password --tls-ca ca.pem';
    await machine.run(`dcache kv set fruit cherry --endpoints 10.0.0.1:7101 ${login}`);
  });
});
