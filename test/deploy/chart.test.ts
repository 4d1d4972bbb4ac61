/** Renders the Helm chart, and runs the commands of its pods on simulated machines. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { read, ROOT } from '../docs/pages.js';
import { needs } from '../support/requirements.js';
import { type Machine, Network, untilReady } from './machines.js';

interface Container {
  readonly args: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly volumeMounts: readonly { readonly mountPath: string }[];
}

interface Resource {
  readonly kind: string;
  readonly data?: Readonly<Record<string, string>>;
  readonly spec: {
    readonly template?: { readonly spec: { readonly containers: readonly Container[] } };
    readonly jobTemplate?: Resource;
    readonly groups?: readonly { readonly rules: readonly { readonly expr: string }[] }[];
  };
}

const HELM = process.env['HELM'] ?? 'helm';
const HAS_HELM = process.env['HELM'] !== undefined || spawnSync(HELM, ['version']).status === 0;
/** Running the pods takes too much CPU time for every CI run. Set this variable after changing the chart. */
const RUNS_PODS = process.env['TEST_CHART_PODS'] === '1';
const EXTRAS = 'serviceMonitor: { enabled: true }, alerts: { enabled: true }, backup: { enabled: true, keep: 2 }';

function helm(command: readonly string[], values: string): string {
  const args = [...command, 'deploy/helm', '--namespace', 'shop', '--kube-version', '1.34.0', '--values', '-'];
  return execFileSync(HELM, args, { cwd: ROOT, input: `---\n{ ${values} }`, encoding: 'utf8', stdio: 'pipe' });
}

/** Renders the release `cache`, and returns a function that finds the first resource of a kind. */
function render(values: string): (kind: string) => Resource {
  const resources = parseAllDocuments(helm(['template', 'cache'], values)).map((each) => each.toJS() as Resource);
  return (kind) => resources.find((resource) => resource.kind === kind) ?? expect.fail(`there is no ${kind}`);
}

function containerOf({ spec }: Resource): Container {
  return (spec.jobTemplate?.spec ?? spec).template?.spec.containers[0] ?? expect.fail('there is no container');
}

/** Resolves a container's script and variables as a kubelet would, but with its volumes in the machine's home. */
function commandOf(
  resource: Resource,
  machine: Machine,
  fields: Readonly<Record<string, string>> = {},
): [string, Record<string, string>] {
  const container = containerOf(resource);
  const mounts = new RegExp(`(?<=^| )(${container.volumeMounts.map(({ mountPath }) => mountPath).join('|')})\\b`, 'g');
  const env: Record<string, string> = {};
  const expand = (text: string): string =>
    text.replace(/\$\((\w+)\)/g, (all, name: string) => env[name] ?? all).replace(mounts, `${machine.home}$1`);
  for (const [, name = '', value = ''] of read('deploy/Dockerfile').matchAll(/\b(DCACHE_\w+)=(\S+)/g))
    env[name] = expand(value);
  for (const { name, value, valueFrom } of container.env)
    env[name] = expand(value ?? fields[valueFrom?.fieldRef.fieldPath ?? ''] ?? '');
  return [expand(container.args.join(' ')), env];
}

it('the chart has the version of the package', () => {
  const { version } = JSON.parse(read('package.json')) as { readonly version: string };
  expect(parse(read('deploy/helm/Chart.yaml'))).toMatchObject({ version, appVersion: version });
});

describe('the chart', needs('Helm', HAS_HELM), () => {
  it('passes helm lint', () => {
    expect(helm(['lint', '--strict'], EXTRAS)).toContain('0 chart(s) failed');
  });

  it('scales out to separate hosts without changing the existing pods', () => {
    const { template } = render('')('StatefulSet').spec;
    expect(render('addedNodes: 2')('StatefulSet').spec).toMatchObject({ replicas: 7, template });
    expect(template).toHaveProperty('spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution', [
      { topologyKey: 'kubernetes.io/hostname', labelSelector: { matchLabels: { app: 'cache' } } },
    ]);
  });

  it('passes numbers, switches and an unquoted off as nodes read them', () => {
    const find = render('settings: { max-memory: 1073741824, persist: off, redis-hang-up: true }');
    expect(
      Object.fromEntries(containerOf(find('StatefulSet')).env.map(({ name, value }) => [name, value])),
    ).toMatchObject({ DCACHE_MAX_MEMORY: '1073741824', DCACHE_PERSIST: 'off', DCACHE_REDIS_HANG_UP: 'true' });
  });

  it('restricts every alert rule to the release, and changes nothing else in it', () => {
    const expressions = ({ groups = [] }: Resource['spec']): string =>
      groups.flatMap(({ rules }) => rules.map(({ expr }) => expr)).join('\n');
    const scoped = expressions(render(EXTRAS)('PrometheusRule').spec);
    const scope = 'namespace="shop",service="cache-nodes"';
    expect(scoped).not.toMatch(/\b(dcache_\w+|up)\b(?!\{namespace)/);
    expect(scoped.replaceAll(`{${scope}}`, '').replaceAll(`${scope},`, '')).toBe(
      expressions(parse(read('deploy/alerts.yaml')) as Resource['spec']),
    );
  });

  it.each([
    ['replicas: 3', 'replicas'],
    ['k: 4, m: 2', 'must not exceed founders'],
    ['resources: { limits: { memory: null } }', 'memory'],
    ['settings: { peers: x }', 'is set by the chart'],
    [`fullnameOverride: ${'a'.repeat(30)}`, 'at most 29'],
  ])('refuses %s', (values, reason) => {
    expect(() => render(values)).toThrow(reason);
  });

  it(
    'has pods that form a cluster, create users and write backups',
    needs('TEST_CHART_PODS=1', RUNS_PODS),
    async () => {
      const find = render(`${EXTRAS}, founders: 3, auth: { users: { app: { role: write, prefixes: ["it's:"] } } }`);
      const network = new Network();
      onTestFinished(() => network.close());
      const hosts = [0, 1, 2].map((i) => `10.0.0.${i + 1} cache-${i}.cache-nodes cache-${i}.cache-nodes.shop.svc\n`);
      const addPod = async (number: number): Promise<Machine> => {
        const pod = await network.addMachine(number);
        await pod.run(`echo '${hosts.join('')}10.0.0.1 cache' >> /etc/hosts`);
        mkdirSync(join(pod.home, 'secrets'));
        for (const [key, value] of Object.entries(find('Secret').data ?? {}))
          writeFileSync(join(pod.home, 'secrets', key), value, 'base64');
        return pod;
      };
      const client = await addPod(9);
      const nodes = await Promise.all(
        ['zone-a', '', ''].map(async (zone, i) => {
          const pod = await addPod(i + 1);
          const fields = {
            'metadata.name': `cache-${i}`,
            'metadata.namespace': 'shop',
            'spec.nodeName': `host-${i}`,
            "metadata.labels['topology.kubernetes.io/zone']": zone,
          };
          return pod.start(...commandOf(find('StatefulSet'), pod, fields));
        }),
      );
      await untilReady(client, nodes);
      const [setUsers, env] = commandOf(find('Job'), client);
      await client.run(setUsers, env);

      const cli = 'REDISCLI_AUTH=$(cat secrets/app-password) redis-cli -h cache --user app';
      expect(await client.run(`${cli} -p 7501 set "it's:a" 1; ${cli} -p 7601 -c get "it's:a"`)).toBe('OK\n1\n');
      expect(await client.run(`${cli} -p 7501 get other`)).toContain('NOPERM');
      expect(await client.run(`${cli} -p 7701 sentinel get-master-addr-by-name mymaster`)).toContain('.shop.svc\n7501');
      const metrics = await client.run(
        'curl -fsS -u "metrics:$(cat secrets/metrics-password)" http://cache:7401/metrics',
      );
      expect(metrics).toContain('dcache_raft_has_leader');
      const status = await client.run('dcache cluster status --json', env);
      expect(new Set(status.match(/(?<="zone": ?")[^"]+/g))).toEqual(new Set(['zone-a', 'host-1', 'host-2']));

      // Every upgrade sets the passwords again. Only a changed one may log out an open connection.
      const setApp = /dcache user set app .*/.exec(setUsers)?.[0];
      const session = `
      exec 3<>/dev/tcp/cache/7501
      ask() { printf '%s\\r\\n' "$1" >&3; read -r reply <&3 || reply=closed; echo "$reply"; }
      ask "AUTH app $(cat secrets/app-password)"
      ${setApp} >&2; ask DBSIZE
      echo changed > secrets/app-password
      ${setApp} >&2; while [[ $(ask DBSIZE) == :* ]]; do :; done`;
      expect(await client.run('bash -ec "$SESSION"', { ...env, SESSION: session })).toBe('+OK\r\n:1\r\n');

      const [oldest, older] = [2001, 2002].map((year) => `cache-backup-${year}0101T000000Z.rdb`);
      await client.run(`mkdir backups; cd backups; touch ${oldest} ${older} other.rdb`);
      const [, newest] = /^1 key .* to (\S+):/.exec(await client.run(...commandOf(find('CronJob'), client))) ?? [];
      expect(readdirSync(join(client.home, 'backups')).toSorted()).toEqual([older, newest, 'other.rdb']);
    },
  );
});
