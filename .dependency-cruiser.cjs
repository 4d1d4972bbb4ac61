/**
 * The direction of imports (docs/internals/architecture.md). A module is a folder of src/ without the modules inside it,
 * and may import only modules that are listed before it, so no cycle between them can be allowed by mistake.
 */
const core = [
  ...['raft', 'erasure', 'compression'].map((name) => `core/${name}`),
  'protocol',
  ...['store', 'types', 'cluster', 'replication', 'recovery'].map((name) => `core/${name}`),
];
/** These reach the world only through injected interfaces, so that the simulator can run them. */
const inner = [...core, 'service/reports', 'service', 'actors'];
const platform = ['platform/addons', 'platform/system', 'platform/metrics', 'platform/threads', 'platform/disk'];
const links = ['net/security', 'net/link', 'net/protocols'];
const outer = [...platform, ...links, 'net/grpc', 'net/http', 'redis'];
const forClients = ['core/cluster', 'core/compression', 'platform/system', 'net/security', 'net/grpc'];

/** What each module may import from src/, beside itself and `base`. */
const mayImport = {
  base: [],
  'core/raft': [],
  'core/erasure': [],
  'core/compression': [],
  protocol: ['core/compression'],
  'core/store': ['protocol', 'core/erasure', 'core/compression'],
  'core/types': ['protocol', 'core/store'],
  'core/cluster': ['core/raft'],
  'core/replication': ['protocol', 'core/store', 'core/erasure', 'core/cluster', 'core/compression'],
  'core/recovery': ['core/cluster', 'core/store', 'core/erasure'],
  'service/reports': core,
  service: [...core, 'service/reports'],
  actors: [...core, 'service/reports', 'service'],
  ...Object.fromEntries(platform.map((name) => [name, inner])),
  'platform/system': [...inner, 'platform/addons'],
  'platform/threads': [...inner, 'platform/system'],
  'platform/disk': [...inner, 'platform/addons'],
  'net/security': inner,
  'net/link': [...inner, 'platform/system', 'net/security'],
  'net/protocols': [...inner, 'platform/system', 'net/security', 'net/link'],
  'net/grpc': [...inner, 'platform/system', ...links],
  'net/http': [...inner, ...links],
  'redis/lua': [],
  redis: [...inner, 'platform/addons', ...links, 'redis/lua'],
  client: [...forClients, 'protocol', 'service', 'net/link', 'net/protocols'],
  bench: [...forClients, 'service/reports', 'net/http', 'client'],
  node: [...inner, ...outer],
  web: ['service/reports', 'service', 'bench'],
  admin: [...forClients, 'service/reports', 'client'],
  transfer: [...inner, ...outer, 'node', 'client', 'admin'],
  cli: [...inner, ...outer, 'node', 'client', 'bench', 'admin', 'transfer'],
};

/** The folders of src/redis/. Each may import only those before it, types included. */
const redisLayers = [
  ...'json lua scratch resp rdb program spec backup ordering client definition executor scripts'.split(' '),
  ...'requests exec tracking'.split(' '),
  ...'string server bitmap hash hyperloglog scripting list set keys zset transactions blocking geo stream json'
    .split(' ')
    .map((name) => `commands/${name}`),
  'commands',
  'sentinel',
  'server',
].map((name) => `^src/redis/${name}/[^/]+$`);

const modules = Object.keys(mayImport);
for (const [i, name] of modules.entries()) {
  const later = mayImport[name].find((other) => !modules.slice(0, i).includes(other));
  if (later !== undefined) throw new Error(`${name} may not import ${later}, which is not listed before it`);
}

/** The files that exist only for old data are kept together, but each belongs to the module whose data it reads. */
const oldFormats = { 'core/compression': 'lz4-block', 'core/store': 'eviction-orders' };

/** Returns a pattern for the files of these modules. */
function within(names) {
  const patterns = names.map((name) => {
    const nested = modules.filter((other) => other.startsWith(`${name}/`));
    const own = `${nested.map((other) => `(?!${other}/)`).join('')}${name}/`;
    return name in oldFormats ? `${own}|core/old-formats/${oldFormats[name]}\\.ts` : own;
  });
  return `^src/(${patterns.join('|')})`;
}

module.exports = {
  forbidden: [
    { name: 'no-circular', severity: 'error', from: {}, to: { circular: true } },
    {
      name: 'no-orphans',
      severity: 'error',
      comment: 'A file that nothing imports is dead, unless it is an entry point.',
      from: {
        orphan: true,
        path: '^src/',
        pathNot: [
          '^src/cli/commands/',
          '^src/web/(cluster|report)\\.ts$',
          '^src/index\\.ts$',
          '^src/net/grpc/generated/',
          '\\.d\\.ts$',
        ],
      },
      to: {},
    },
    {
      name: 'every-file-is-in-a-module',
      severity: 'error',
      from: { path: '^src/(?!(index|keyv)\\.ts$)', pathNot: within(modules) },
      to: {},
    },
    ...Object.entries(mayImport).map(([name, allowed]) => ({
      name: `direction-of-${name.replace('/', '-')}`,
      severity: 'error',
      from: { path: within([name]) },
      to: { path: '^src/', pathNot: within(['base', name, ...allowed]) },
    })),
    ...redisLayers.map((path, i) => ({
      name: `redis-layer-${i}`,
      severity: 'error',
      from: { path },
      to: { path: '^src/redis/', pathNot: redisLayers.slice(0, i + 1) },
    })),
    {
      name: 'every-redis-folder-is-a-layer',
      severity: 'error',
      from: { path: '^src/redis/', pathNot: redisLayers },
      to: {},
    },
    {
      name: 'pure-modules-import-no-packages',
      severity: 'error',
      comment:
        'base and the pure modules run anywhere, the simulator included: no node: modules, and no packages but a pure heap.',
      from: { path: within(['base', ...core]) },
      to: {
        dependencyTypes: ['core', 'npm', 'npm-dev', 'npm-optional', 'npm-peer', 'npm-no-pkg', 'npm-unknown'],
        pathNot: 'node_modules/tinyqueue/',
      },
    },
    {
      name: 'generated-code-stays-in-grpc',
      severity: 'error',
      comment: 'Only grpc/ touches generated types.',
      from: { path: '^src/', pathNot: '^src/net/grpc/' },
      to: { path: '^src/net/grpc/generated/' },
    },
    {
      name: 'recovery-does-not-import-ecc',
      severity: 'error',
      comment: 'The shard store uses the recovery actor, which declares what it needs in RecoveryDeps.',
      from: { path: '^src/actors/recovery' },
      to: { path: '^src/actors/ecc/' },
    },
    {
      name: 'transfer-leaves-signals-to-its-host',
      severity: 'error',
      from: { path: '^src/transfer/' },
      to: { path: '^src/platform/system/(stop-signals|terminal)\\.ts$' },
    },
    {
      name: 'client-does-not-load-the-server',
      severity: 'error',
      comment: 'This follows indirect imports too, and those of types.',
      from: { path: '^src/client/index\\.ts$' },
      to: {
        path: '^src/(actors|node|redis|core/(replication|recovery|erasure|types|store))/',
        reachable: true,
      },
    },
    { name: 'not-to-unresolvable', severity: 'error', from: {}, to: { couldNotResolve: true } },
    { name: 'src-does-not-import-test', severity: 'error', from: { path: '^src/' }, to: { path: '^test/' } },
    {
      name: 'no-dev-dependencies-in-src',
      severity: 'error',
      comment:
        'Clients of other systems are loaded only by comparison benchmarks, and their absence is explained. What pages need is bundled.',
      from: { path: '^src/', pathNot: '^src/(bench/rivals|web)/' },
      to: { dependencyTypes: ['npm-dev'], dependencyTypesNot: ['type-only'], pathNot: 'node_modules/@types/' },
    },
  ],
  options: {
    tsPreCompilationDeps: true,
    tsConfig: { fileName: 'tsconfig.json' },
    doNotFollow: { path: 'node_modules' },
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['import', 'require', 'node', 'default', 'types'],
      extensions: ['.ts', '.js', '.json'],
    },
  },
};
