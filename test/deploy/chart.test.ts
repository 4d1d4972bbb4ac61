/** Renders the Helm chart, and runs the commands of its pods on simulated machines. */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { resolveConfig } from '../../src/node/config/config.js';
import { parseConfig } from '../../src/node/config/config-file.js';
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
const SMALL = 'storage: { size: 2Gi }';
const STOP = 'settings: { persist: stop }';
const EXTRAS = 'serviceMonitor: { enabled: true }, alerts: { enabled: true }, backup: { enabled: true, keep: 2 }';

function helm(command: readonly string[], values: string): string {
  const args = [...command, 'deploy/helm', '--namespace', 'shop', '--kube-version', '1.34.0', '--values', '-'];
  return execFileSync(HELM, args, { cwd: ROOT, input: `---\n{ ${values} }`, encoding: 'utf8', stdio: 'pipe' });
}

const claimTemplateOf = (storage: string): object => ({
  volumeClaimTemplates: [{ spec: { resources: { requests: { storage } } } }],
});

/** Renders the release `cache`, and returns a function that finds the first resource of a kind. */
function render(values: string): (kind: string) => Resource {
  const resources = parseAllDocuments(helm(['template', 'cache'], values)).map(
    (each) => each.toJS() as Resource | null,
  );
  return (kind) => resources.find((resource) => resource?.kind === kind) ?? expect.fail(`there is no ${kind}`);
}

/** Renders the chart as a subchart of the release `shop`, against an API server that has the given objects by path. */
async function renderSubchart(
  objects: Readonly<Record<string, object>>,
  values = 'dcache.founders=5',
): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-chart-'));
  const resource = (kind: string): object => ({
    kind,
    name: `${kind.toLowerCase()}s`,
    namespaced: true,
    verbs: ['get'],
  });
  const version = (name: string): object => ({ name, versions: [{ groupVersion: `${name}/v1`, version: 'v1' }] });
  const core = ['Secret', 'Service', 'ServiceAccount', 'PersistentVolumeClaim'];
  const replies: Readonly<Record<string, object>> = {
    '/version': { major: '1', minor: '34', gitVersion: 'v1.34.0' },
    '/api': { versions: ['v1'] },
    '/apis': { groups: ['apps', 'policy', 'batch', 'rbac.authorization.k8s.io'].map(version) },
    '/api/v1': { groupVersion: 'v1', resources: core.map(resource) },
    '/apis/apps/v1': { groupVersion: 'apps/v1', resources: ['StatefulSet', 'Deployment'].map(resource) },
    '/apis/rbac.authorization.k8s.io/v1': {
      groupVersion: 'rbac.authorization.k8s.io/v1',
      resources: ['Role', 'RoleBinding'].map(resource),
    },
    '/api/v1/namespaces/n/secrets': { apiVersion: 'v1', kind: 'SecretList', items: [] },
    '/apis/policy/v1': { groupVersion: 'policy/v1', resources: [resource('PodDisruptionBudget')] },
    '/apis/batch/v1': { groupVersion: 'batch/v1', resources: [resource('Job')] },
    ...objects,
  };
  const server = createServer(({ url = '' }, response) => {
    const reply = replies[url.replace(/\?.*/, '')];
    response
      .writeHead(reply === undefined ? 404 : 200, { 'content-type': 'application/json' })
      .end(JSON.stringify(reply));
  }).listen(0, '127.0.0.1');
  try {
    await once(server, 'listening');
    cpSync(join(ROOT, 'deploy/helm'), join(folder, 'shop/charts/dcache'), { recursive: true });
    writeFileSync(join(folder, 'shop/Chart.yaml'), '{ apiVersion: v2, name: shop, version: 1.0.0 }');
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const flags = [
      '--dry-run=server',
      '--disable-openapi-validation',
      '--kube-apiserver',
      address,
      '--kube-version',
      '1.34.0',
    ];
    const args = ['template', 'shop', join(folder, 'shop'), '--namespace', 'n', '--set', values, ...flags];
    const env = { PATH: process.env['PATH'], HOME: folder };
    return (await promisify(execFile)(HELM, args, { env })).stdout;
  } finally {
    server.close();
    rmSync(folder, { recursive: true });
  }
}

function succeeds(action: () => unknown): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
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

  it('scrapes every worker under its node ID', () => {
    const find = render('settings: { workers: 2 }, serviceMonitor: { enabled: true }');
    expect(find('ServiceMonitor').spec).toMatchObject({
      endpoints: [
        { port: 'http', relabelings: [{ replacement: '${1}' }] },
        { port: 'http-w2', relabelings: [{ replacement: '${1}-w2' }] },
      ],
    });
    expect(helm(['template', 'cache'], 'settings: { workers: 2 }').match(/name: http-w\d+, \w+: \d+/g)).toEqual([
      'name: http-w2, port: 7402',
      'name: http-w2, containerPort: 7402',
    ]);
  });

  // try-chart.sh tries these rules with a real scheduler.
  it.each([
    ['zones: 3, founders: 3', 1],
    ['zones: 3, founders: 5', 2],
    ['zones: 3, founders: 6', 2],
    ['zones: 3, founders: 6, addedNodes: 1', 3],
    ['zones: 4, founders: 3', 1],
    ['zones: 1, founders: 5', 5],
  ])('with %s, caps each zone at %d pods, however many the other zones have', (values, maxSkew) => {
    expect(render(values)('StatefulSet').spec.template?.spec).toMatchObject({
      // `kubectl apply` would merge a second constraint with the same key into this one.
      topologySpreadConstraints: [{ maxSkew, minDomains: 1000, whenUnsatisfiable: 'DoNotSchedule' }],
      affinity: { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100 }] } },
    });
  });

  it('only prefers a spread if the number of zones is not given', () => {
    expect(render('zones: 0')('StatefulSet').spec.template?.spec).toMatchObject({
      topologySpreadConstraints: [{ whenUnsatisfiable: 'ScheduleAnyway' }],
    });
  });

  it('renders the same without a cluster every time, and so no Secret', () => {
    const output = helm(['template', 'cache'], '');
    expect(output).toBe(helm(['template', 'cache'], ''));
    expect(output).not.toContain('kind: Secret');
    expect(output).toContain('The pods wait for the Secret cache.');
  });

  it('generates a Secret if the cluster has none', async () => {
    expect(await renderSubchart({})).toMatch(/^ {2}cluster-secret: \S{64}$/m);
  });

  it('leaves the replacement of pods to its own controller', () => {
    const find = render('');
    expect(find('StatefulSet').spec).toMatchObject({ updateStrategy: { type: 'OnDelete' } });
    const { args } = containerOf(find('Deployment'));
    expect(args).toEqual([read('deploy/helm/files/rollout.mjs')]);
    // Kubernetes would change these in an argument.
    expect(args.join('')).not.toMatch(/\$[$(]/);
  });

  it('lets a drain evict one ready pod, and any that is broken', () => {
    const { spec } = render('')('PodDisruptionBudget');
    expect(spec).toMatchObject({ maxUnavailable: 1, unhealthyPodEvictionPolicy: 'AlwaysAllow' });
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
    ['', '6Gi'],
    ['founders: 10, k: 8, m: 2', '5Gi'],
    [STOP, '2Gi'],
    ['mode: raft', '5Gi'],
    ['resources: { limits: { memory: 8Gi } }', '33Gi'],
    ['storage: { size: 3Gi }', '3Gi'],
  ])('gives a new cluster with { %s } volumes of %s', (values, storage) => {
    expect(render(values)('StatefulSet').spec).toMatchObject(claimTemplateOf(storage));
  });

  it.each([
    ['replicas: 3', 'replicas'],
    ['k: 4, m: 2', 'must not exceed founders'],
    ['founders: 60, addedNodes: 4', 'must not exceed 63'],
    [SMALL, 'needs 2978Mi of disk'],
    [`${SMALL}, ${STOP}, resources: { limits: { memory: 8Gi } }`, 'needs 7073Mi of disk'],
    [`${SMALL}, ${STOP}, resources: { limits: { memory: 4000000000 } }`, 'needs 3134Mi of disk'],
    ['settings: { max-memory: 1401mb }', 'holds at most 1400mb'],
    ['settings: { max-memory: 1300mb, workers: 2 }', 'holds at most 1200mb'],
    [`${SMALL}, settings: { max-memory: 3gb }, resources: { limits: { memory: 4Gi } }`, 'needs 7808Mi of disk'],
    [`${SMALL}, settings: { persist: always }`, 'needs 2978Mi of disk'],
    [`${SMALL}, mode: raft`, 'needs 3420Mi of disk'],
    ['resources: { limits: { memory: null } }', 'memory'],
    ['settings: { peers: x }', 'is set by the chart'],
    [`fullnameOverride: ${'a'.repeat(30)}`, 'at most 29'],
  ])('refuses %s', (values, reason) => {
    expect(() => render(values)).toThrow(reason);
  });

  it.each([
    ...[
      '4, k: 2, m: 2',
      '3, m: 2',
      '3, k: 2',
      '3, k: 2, m: 1',
      '31, k: 25, m: 1',
      '30, k: 24, m: 6',
      '30, k: 8, m: 7',
    ].map((shape) => [`founders: ${shape}`, '']),
    ...['persist: stop', 'eviction: ttl', 'max-memory: 1mb', 'max-memory: 16gb', 'max-memory: 17gb', 'tick-ms: 5'].map(
      (each) => ['mode: raft', each],
    ),
    ...`colour: red; eviction: allkeys-lru; eviction: lfu; log-level: loud; persist: sometimes; reads: confirmed
      max-memory: lots; max-memory: 1mb; max-memory: 1.5GB; max-memory: 17gb; max-memory: off, eviction: lru
      tick-ms: 4; tick-ms: 100; tick-ms: fast; election-ticks: 3; hang-ms: 500; hang-ms: 600; lease-ms: 5000
      heartbeat-ms: 1000; link-timeout-ms: 10; drift-percent: 51; kept-entries: 0; snapshot-bytes: 134217728
      rebuild-delay: 30; rebuild-delay: 1m30s; recovery-rate: 1kb; recovery-rate: 50mb; tls-key: x
      max-memory: 16385gb; workers: 0; workers: 12; workers: 13`
      .split(/\s*[;\n]\s*/)
      .map((each) => ['founders: 5', each]),
  ])('renders { %s } with { %s } only if a node accepts it', (shape, settings) => {
    const ample = 'storage: { size: 1Pi }, resources: { limits: { memory: 32Ti } }';
    const file = `{ ${shape.replace('founders', 'nodes')}, ${settings} }`;
    expect(succeeds(() => render(`${shape}, settings: { ${settings} }, ${ample}`))).toBe(
      succeeds(() => resolveConfig({ maxMemory: '1gb', ...parseConfig('values', file) }, 1)),
    );
  });

  describe('as a subchart', () => {
    const installed = (annotations: object, spec = {}): Record<string, object> => ({
      '/apis/apps/v1/namespaces/n/statefulsets/shop': {
        apiVersion: 'apps/v1',
        kind: 'StatefulSet',
        spec,
        metadata: {
          labels: { 'app.kubernetes.io/managed-by': 'Helm' },
          annotations: { 'meta.helm.sh/release-name': 'shop', 'meta.helm.sh/release-namespace': 'n', ...annotations },
        },
      },
    });
    const SHAPE = { 'dcache/shape': 'mode=ecc,founders=5,k=0,m=0' };

    it('leaves the name of the release to its parent', async () => {
      for (const objects of [{}, installed({})]) expect(await renderSubchart(objects)).not.toMatch(/^ {2}name: shop$/m);
    });

    it('keeps the names of an existing installation', async () => {
      expect(await renderSubchart(installed(SHAPE))).not.toContain('shop-dcache');
    });

    it('accepts the code of a reshape, but neither other founders nor that code for a new cluster', async () => {
      const widened = 'dcache.addedNodes=5,dcache.k=8,dcache.m=2';
      expect(await renderSubchart(installed(SHAPE), widened)).not.toContain('DCACHE_K');
      expect(await renderSubchart(installed(SHAPE), 'dcache.k=4,dcache.m=1')).toContain('DCACHE_K');
      await expect(renderSubchart({}, widened)).rejects.toThrow('must not exceed founders in a new cluster');
      await expect(renderSubchart(installed(SHAPE), 'dcache.founders=7')).rejects.toThrow('cannot change');
    });

    it('is installed again over the claims and the Secret that it left', async () => {
      const claim = (name: string): Record<string, object> => ({
        [`/api/v1/namespaces/n/persistentvolumeclaims/data-${name}-0`]: {
          apiVersion: 'v1',
          kind: 'PersistentVolumeClaim',
        },
      });
      const [owned] = Object.values(installed(SHAPE));
      const secret = {
        '/api/v1/namespaces/n/secrets/shop': {
          ...owned,
          apiVersion: 'v1',
          kind: 'Secret',
          data: { 'cluster-secret': 'a2VwdA==' },
        },
      };
      const left = { ...claim('shop'), ...secret };
      const again = await renderSubchart(left, 'dcache.addedNodes=5,dcache.k=8,dcache.m=2');
      expect(again).toContain('cluster-secret: a2VwdA==');
      expect(again).not.toContain('shop-dcache');
      await expect(renderSubchart(left, 'dcache.founders=7')).rejects.toThrow('cannot change');
      expect(await renderSubchart(secret, 'dcache.fullnameOverride=shop,dcache.founders=7')).toContain('replicas: 7');
      for (const objects of [claim('shop'), { ...left, ...claim('shop-dcache') }])
        expect(await renderSubchart(objects)).toContain('shop-dcache');
      await expect(renderSubchart(claim('shop'), 'dcache.auth.existingSecret=own')).rejects.toThrow(
        'set fullnameOverride',
      );
    });

    it('keeps an excessive max-memory that is installed, and refuses another claim template', async () => {
      const container = {
        env: [{ name: 'DCACHE_MAX_MEMORY', value: '1500mb' }],
        resources: { limits: { memory: '1600Mi' } },
      };
      const before = installed(SHAPE, {
        template: { spec: { containers: [container] } },
        volumeClaimTemplates: [{ spec: { resources: { requests: { storage: '2048Mi' } } } }],
      });
      expect(await renderSubchart(before, 'dcache.settings.max-memory=1500mb')).toContain('1500mb');
      await expect(renderSubchart(before, 'dcache.settings.max-memory=1501mb')).rejects.toThrow('at most 1400mb');
      for (const change of ['size=3Gi', 'className=fast'])
        await expect(renderSubchart(before, `dcache.storage.${change}`)).rejects.toThrow('--cascade=orphan');
    });

    it('is upgraded unless its disk requirement grows beyond its volume claims', async () => {
      const more = 'dcache.resources.limits.memory=8Gi';
      const before = installed({ ...SHAPE, 'dcache/disk-mib': '1140' }, claimTemplateOf('2Gi'));
      const spec = { resources: { requests: { storage: '8Gi' } } };
      const claim = {
        '/api/v1/namespaces/n/persistentvolumeclaims/data-shop-0': {
          apiVersion: 'v1',
          kind: 'PersistentVolumeClaim',
          spec,
        },
      };
      await expect(renderSubchart(before, more)).rejects.toThrow(/needs 7073Mi of disk.*; grow each claim/);
      await renderSubchart({ ...before, ...claim }, more);
      await renderSubchart(installed(SHAPE, claimTemplateOf('2Gi')), more);
    });

    it('keeps the small volumes of a cluster that has no journal yet, upgrade after upgrade', async () => {
      const old = { ...SHAPE, 'dcache/disk-mib': '1140' };
      for (const annotations of [old, { ...old, 'dcache/default-persist': 'stop' }]) {
        const before = installed(annotations, claimTemplateOf('2Gi'));
        for (const values of [undefined, 'dcache.storage.size=2Gi'])
          expect(await renderSubchart(before, values)).toMatch(/default-persist: stop[^]*storage: 2Gi/);
        await expect(renderSubchart(before, 'dcache.settings.persist=everysec')).rejects.toThrow('needs 2978Mi');
      }
    });

    it('requires room for the journal once the volumes have had it', async () => {
      const old = installed({ ...SHAPE, 'dcache/disk-mib': '1140' }, claimTemplateOf('4Gi'));
      expect(await renderSubchart(old)).toContain('default-persist: everysec');
      const annotations = { ...SHAPE, 'dcache/disk-mib': '2978', 'dcache/default-persist': 'everysec' };
      await expect(
        renderSubchart(installed(annotations, claimTemplateOf('4Gi')), 'dcache.resources.limits.memory=3Gi'),
      ).rejects.toThrow('needs 6290Mi of disk');
    });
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
        for (const key of ['cluster-secret', 'admin-password', 'app-password', 'metrics-password'])
          writeFileSync(join(pod.home, 'secrets', key), key.repeat(3));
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
      expect(await client.run('! dcache kv get a --endpoints cache:7101 2>&1')).toContain('no users yet');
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
