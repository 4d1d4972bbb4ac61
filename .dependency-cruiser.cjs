/**
 * The direction of imports (docs/internals/architecture.md):
 * base <- pure modules <- inner modules <- outer modules <- node <- cli; client and bench stand beside node.
 */
const pure = 'raft|erasure|compression|types|store|cluster|replication|recovery|compat/features|compat/cluster';
/** They reach the world through ports only, so that the simulator runs them. */
const inner = `base|${pure}|actors|service|reports|compat`;
const outer = 'redis|grpc|http|links|net|lua|security|disk|threads|metrics|system';

/** Everything that a module may import from src/, itself included. Pure modules name their pure neighbours one by one. */
const mayImport = {
  base: 'base',
  raft: 'base|raft',
  erasure: 'base|erasure',
  compression: 'base|compression',
  types: 'base|types|store',
  store: 'base|store|erasure|compression',
  cluster: 'base|cluster|raft|compat/features|compat/cluster',
  'compat/features': 'base',
  'compat/cluster': 'base|cluster|compat/features|compat/cluster',
  replication: 'base|replication|store|erasure|cluster|compression',
  recovery: 'base|recovery|cluster|store|erasure',
  actors: inner,
  service: inner,
  reports: inner,
  compat: inner,
  lua: 'base|lua',
  system: `${inner}|system`,
  metrics: `${inner}|metrics`,
  threads: `${inner}|threads`,
  disk: `${inner}|disk`,
  security: `${inner}|security`,
  net: `${inner}|net|security|system`,
  links: `${inner}|links|net|security|system`,
  grpc: `${inner}|grpc|links|net|security|system`,
  http: `${inner}|http|links|net|security`,
  redis: `${inner}|redis|lua|links|net|security`,
  client: 'base|cluster|compression|store|service|grpc|links|net|security|system|client',
  bench: 'base|cluster|compression|reports|grpc|http|security|system|client|bench',
  node: `${inner}|${outer}|node`,
  page: 'base|reports|bench|page',
  cli: `${inner}|${outer}|node|client|bench|cli`,
};

/** A module is a folder or a single file. */
const within = (modules) => `^src/(${modules})(/|\\.ts$)`;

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
          '^src/page/(cluster|report)\\.ts$',
          '^src/index\\.ts$',
          '^src/grpc/generated/',
          '\\.d\\.ts$',
        ],
      },
      to: {},
    },
    ...Object.entries(mayImport).map(([folder, allowed]) => ({
      name: `direction-of-${folder.replace('/', '-')}`,
      severity: 'error',
      from: { path: within(folder) },
      to: { path: '^src/', pathNot: within(allowed) },
    })),
    {
      name: 'pure-modules-import-no-packages',
      severity: 'error',
      comment: 'base and the pure modules run anywhere, the simulator included: no node: modules and no packages.',
      from: { path: within(`base|${pure}`) },
      to: { dependencyTypes: ['core', 'npm', 'npm-dev', 'npm-optional', 'npm-peer', 'npm-no-pkg', 'npm-unknown'] },
    },
    {
      name: 'generated-code-stays-in-grpc',
      severity: 'error',
      comment: 'Only grpc/ touches generated types.',
      from: { path: '^src/', pathNot: '^src/grpc/' },
      to: { path: '^src/grpc/generated/' },
    },
    {
      name: 'fallbacks-have-one-entry-point',
      severity: 'error',
      comment: 'The routes for older clusters and for a full store are reached only through their index.',
      from: { path: '^src/', pathNot: '^src/redis/fallback/' },
      to: { path: '^src/redis/fallback/', pathNot: '/index\\.ts$' },
    },
    { name: 'not-to-unresolvable', severity: 'error', from: {}, to: { couldNotResolve: true } },
    { name: 'src-does-not-import-test', severity: 'error', from: { path: '^src/' }, to: { path: '^test/' } },
    {
      name: 'no-dev-dependencies-in-src',
      severity: 'error',
      comment:
        'Clients of other systems are loaded only by comparison benchmarks, and their absence is explained. What pages need is bundled.',
      from: { path: '^src/', pathNot: '^src/(bench/rivals|page)/' },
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
