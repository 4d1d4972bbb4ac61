/** Checks the files in `deploy/` against the settings that nodes accept. No container engine is needed. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Parser } from '@oclif/core';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { nodeFlags, nodeOptions } from '../../src/cli/flags/node-flags.js';
import { ROUTES } from '../../src/net/http/http-server.js';
import { type NodeConfig, resolveConfig } from '../../src/node/config/config.js';

interface Service {
  readonly image: string;
  readonly build: { readonly context: string; readonly dockerfile: string };
  readonly command: readonly string[];
  readonly restart: string;
  readonly stop_grace_period: string;
  readonly environment: Readonly<Record<string, string>>;
  readonly volumes: readonly string[];
  readonly ports: readonly string[];
}

interface Compose {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, null>>;
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

interface Manifest {
  readonly kind: string;
  readonly spec: {
    readonly replicas?: number;
    readonly ports?: readonly { readonly name: string; readonly port: number }[];
    readonly template?: {
      readonly spec: {
        readonly containers: readonly {
          readonly env: readonly {
            readonly name: string;
            readonly value?: string;
            readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
          }[];
          readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
          readonly livenessProbe: Probe;
          readonly readinessProbe: Probe;
        }[];
      };
    };
  };
}

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
/** Reads a compose file as Compose does when no variable is set: `${NAME:-default}` gives its default. */
const compose = (mode: string): Compose =>
  parse(read(`deploy/compose.${mode}.yaml`).replaceAll(/\$\{\w+:-([^}]*)\}/g, '$1'), { merge: true }) as Compose;

const dockerfile = read('deploy/Dockerfile');
/** Returns the variables of the last stage, as in `ENV A=1 \ B=2`. */
const imageEnvironment = Object.fromEntries(
  [...dockerfile.slice(dockerfile.lastIndexOf('\nFROM ')).matchAll(/\b(DCACHE_\w+)=(\S+)/g)].map(
    ([, name = '', value = '']) => [name, value] as const,
  ),
);

/** Returns the configuration of a node that is started with these variables. */
async function configOf(environment: Readonly<Record<string, string>>): Promise<NodeConfig> {
  for (const [variable, value] of Object.entries(environment)) vi.stubEnv(variable, value);
  try {
    const { flags } = await Parser.parse([], { flags: nodeFlags });
    return resolveConfig(await nodeOptions(flags), 1);
  } finally {
    vi.unstubAllEnvs();
  }
}

describe.each([
  { mode: 'ecc', nodes: 5 },
  { mode: 'raft', nodes: 3 },
])('the compose file for $mode mode', ({ mode, nodes }) => {
  afterEach(() => void vi.unstubAllEnvs());
  const { services, volumes } = compose(mode);
  const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);

  it('has nodes that start with their environment, and know each other by their host names', async () => {
    expect(Object.keys(services)).toEqual(names);
    for (const [name, { environment }] of Object.entries(services)) {
      for (const [variable, value] of Object.entries({ ...imageEnvironment, ...environment })) {
        const flag = variable.replace('DCACHE_', '').toLowerCase().replaceAll('_', '-');
        expect(Object.keys(nodeFlags), variable).toContain(flag);
        vi.stubEnv(variable, value);
      }
      const { flags } = await Parser.parse([], { flags: nodeFlags });
      const config = resolveConfig(await nodeOptions(flags), 1);
      expect(config).toMatchObject({
        mode,
        nodeId: name,
        advertiseHost: name,
        clientListen: '[::]:7101',
        controlListen: '[::]:7201',
        redis: { listen: '[::]:7501' },
        dataFolder: '/data',
        isInsecure: false,
        security: { takesPlain: false, nodes: { by: 'secret', file: '/secrets/cluster-secret' } },
      });
      expect(environment.DCACHE_PEERS).toBe(names.map((each) => `${each}=${each}:7201`).join(','));
      vi.unstubAllEnvs();
    }
  });

  it('gives all nodes one private secret, whether they start together or later', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-test-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const secret = join(folder, 'secret');
    writeFileSync(join(folder, 'dcache'), `#!/bin/sh\ncat '${secret}'`, { mode: 0o755 });
    const env = { PATH: `${folder}:${process.env['PATH']}`, DCACHE_CLUSTER_SECRET_FILE: secret };
    const start = async ({ command }: Service): Promise<string> =>
      (await promisify(execFile)('sh', ['-ec', command.join('').replaceAll('$$', '$')], { env })).stdout;
    const startAll = (): Promise<string[]> => Promise.all(Object.values(services).map(start));

    const seen = new Set([...(await startAll()), ...(await startAll())]);

    expect([...seen]).toEqual([expect.stringMatching(/^[0-9a-f]{64}$/)]);
    expect([statSync(secret).mode & 0o777, readdirSync(folder)]).toEqual([0o600, ['dcache', 'secret']]);
  });

  it('gives Sentinel clients on the host the published ports', async () => {
    for (const { environment, ports } of Object.values(services)) {
      const { redis, redisSentinel } = await configOf({ ...imageEnvironment, ...environment });
      expect(redisSentinel?.listen).toBe('[::]:7701');
      expect(ports).toContain(`${redis?.address}:7501`);
      expect(ports).toContain(`${redisSentinel?.address}:7701`);
    }
  });

  it('gives Sentinel clients the host names once the two advertise settings are deleted', async () => {
    for (const [name, { environment }] of Object.entries(services)) {
      const kept = Object.entries(environment).filter(([variable]) => !/^DCACHE_SENTINEL_.*ADVERTISE$/.test(variable));
      expect(await configOf({ ...imageEnvironment, ...Object.fromEntries(kept) })).toMatchObject({
        redis: { address: `${name}:7501`, isShared: true },
        redisSentinel: { address: `${name}:7701`, isShared: true },
      });
    }
  });

  it('keeps data in a volume for each node, and restarts nodes', () => {
    expect(Object.keys(volumes)).toEqual([...names.map((name) => `${name}-data`), 'secrets']);
    for (const [name, service] of Object.entries(services)) {
      expect(service).toMatchObject({
        volumes: [`${name}-data:/data`, 'secrets:/secrets'],
        restart: 'unless-stopped',
      });
      expect(service.environment.DCACHE_SUPERVISED).toBe('true');
      expect(service.build).toEqual({ context: '..', dockerfile: 'deploy/Dockerfile' });
      for (const port of service.ports) expect(port).toMatch(/^127\.0\.0\.1:\d+:(7101|7401|7501|7701)$/);
    }
    const published = Object.values(services).flatMap(({ ports }) => ports.map((port) => port.split(':')[1]));
    expect(new Set(published).size).toBe(published.length);
  });
});

describe('the manifests for Kubernetes', () => {
  const documents = parseAllDocuments(read('deploy/kubernetes.yaml')).map((document) => document.toJS() as Manifest);
  const pods = documents.find(({ kind }) => kind === 'StatefulSet')?.spec;
  const container = pods?.template?.spec.containers[0];
  const names = Array.from({ length: pods?.replicas ?? 0 }, (_, i) => `dcache-${i}`);

  it('start nodes that know each other by the names of their pods', async () => {
    for (const name of names) {
      const reported: Record<string, string> = { ...imageEnvironment };
      for (const { name: variable, value, valueFrom } of container?.env ?? []) {
        const field = valueFrom?.fieldRef.fieldPath === 'metadata.name' ? name : 'a';
        reported[variable] = (value ?? field).replace(/\$\((\w+)\)/g, (_, other: string) => reported[other] ?? '');
      }
      delete reported['DCACHE_CLUSTER_SECRET_FILE']; // not installed
      const config = await configOf(reported);
      expect(config).toMatchObject({ nodeId: name, advertiseHost: `${name}.dcache-nodes`, ecc: { k: 3, m: 2 } });
      expect(config.founders.map(({ nodeId }) => nodeId)).toEqual(names);
      // Every other field of the pod, including its namespace, is "a" here.
      expect(config).toMatchObject({
        redis: { address: `${name}.dcache-nodes.a.svc:7501` },
        redisSentinel: { listen: '[::]:7701', address: `${name}.dcache-nodes.a.svc:7701` },
      });
    }
  });

  it('expose the Sentinel port in the pods and in both services', () => {
    expect(container?.ports).toContainEqual({ name: 'sentinel', containerPort: 7701 });
    const services = documents.filter(({ kind }) => kind === 'Service');
    expect(services).toHaveLength(2);
    for (const { spec } of services) expect(spec.ports).toContainEqual({ name: 'sentinel', port: 7701 });
  });

  it('probe endpoints that nodes serve, and let a drain evict one pod at a time', () => {
    for (const { httpGet } of [container?.livenessProbe, container?.readinessProbe].flatMap((probe) => probe ?? [])) {
      expect(ROUTES[httpGet.path]?.needs).toBeUndefined();
      expect(container?.ports.find(({ name }) => name === httpGet.port)?.containerPort).toBe(7401);
    }
    expect(documents.find(({ kind }) => kind === 'PodDisruptionBudget')?.spec).toMatchObject({ maxUnavailable: 1 });
    expect(names).toHaveLength(5);
  });
});

describe('the service managers', () => {
  const unit = read('deploy/dcache.service');

  it("allow at least an hour for a node that waits for another's resync", () => {
    for (const service of Object.values(compose('ecc').services)) expect(service.stop_grace_period).toBe('1h');
    expect(unit).toMatch(/^TimeoutStopSec=infinity$/m);
    expect(read('deploy/kubernetes.yaml')).toMatch(/^ *terminationGracePeriodSeconds: 3600$/m);
  });

  it('lets a dynamic user load native addons from the folder that the executable unpacks into', () => {
    expect(/^ExecPaths=(\S+)$/m.exec(unit)?.[1]).toBe(/DCACHE_UNPACK_DIR=(\S+)/.exec(unit)?.[1]);
  });

  it('keep restarting a node that fails, and support restart requests', () => {
    expect(unit).toMatch(/^StartLimitIntervalSec=0$/m);
    expect(unit).toMatch(/^Restart=always$/m);
    expect(unit).toMatch(/^Environment=DCACHE_SUPERVISED=true$/m);
  });

  it('never stop all nodes through a documented start command', () => {
    const pages = ['README.md', 'deploy/README.md', 'deploy/compose.ecc.yaml', 'deploy/compose.raft.yaml'];
    const manual = [...pages, 'docs/operations/deployment.md', 'docs/operations/upgrade.md'].map(read).join('\n');
    const commands = manual.match(/docker compose -f \S+ up .*/g) ?? [];
    expect(commands.length).toBeGreaterThan(4);
    for (const command of commands) expect(command).toMatch(/--no-recreate|--no-deps n\$i/);
  });
});

describe('the example settings for systemd', () => {
  it('give Sentinel clients addresses that other machines reach', async () => {
    const lines = read('deploy/README.md')
      .replaceAll('$ID', 'n1')
      .replaceAll('$ADDRESS', '10.0.0.1')
      .matchAll(/^ {4}(DCACHE_\w+)=(\S+)$/gm);
    const environment = Object.fromEntries([...lines].map(([, name = '', value = '']) => [name, value] as const));
    expect(await configOf(environment)).toMatchObject({
      redis: { address: '10.0.0.1:7501', isShared: true },
      redisSentinel: { address: '10.0.0.1:7701', isShared: true },
    });
  });
});

describe('the image', () => {
  it('declares the Sentinel port, but leaves it on loopback like the Redis port', async () => {
    expect(dockerfile).toMatch(/^EXPOSE .*\b7701\b/m);
    const { redisSentinel } = await configOf({ ...imageEnvironment, DCACHE_ID: 'n1', DCACHE_ADVERTISE_HOST: 'n1' });
    expect(redisSentinel).toMatchObject({ listen: '127.0.0.1:7701', isRequested: false });
  });

  it('builds from the files of a fresh clone', () => {
    const names = (path: string): string[] => read(path).match(/^[^#\s].*$/gm) ?? [];
    const left = names('.dockerignore').map((name) => name.replace('**/', ''));
    for (const made of names('.gitignore')) expect(left).toContain(made.replace(/\/$/, ''));
  });

  it('copies the package, runs as an unprivileged user, and checks /healthz with Node itself', () => {
    const packed = (JSON.parse(read('package.json')) as { files: string[] }).files;
    for (const file of packed) expect(dockerfile).toMatch(new RegExp(`COPY --from=build .*/app/${file}\\b`));
    expect(dockerfile).toMatch(/^USER node$/m);
    const check = /^HEALTHCHECK[^]*?CMD (\[.*\])$/m.exec(dockerfile)?.[1] ?? '';
    expect((JSON.parse(check) as string[])[2]).toContain('://127.0.0.1:7401/healthz');
  });

  it('is tested in CI on every supported Node version', () => {
    const { jobs } = parse(read('.github/workflows/ci.yml')) as {
      readonly jobs: {
        readonly gate: { readonly strategy: { readonly matrix: { readonly node: readonly string[] } } };
        readonly image: { readonly steps: readonly { readonly run?: string }[] };
      };
    };
    const tried = jobs.gate.strategy.matrix.node;
    expect(tried).toEqual(['20', '22', '24', '26']);
    expect(read('README.md')).toContain(`(${tried.join(', ').replace(/, (\d+)$/, ' and $1')} are tested)`);
    expect(jobs.image.steps.some(({ run = '' }) => run.includes('docker build -f deploy/Dockerfile'))).toBe(true);
  });
});
