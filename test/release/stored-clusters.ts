/**
 * Defines the archives in stored/. Each holds the data directories or the exported files of a release's cluster, and
 * what that release read from the cluster, so an archive stays valid when later releases are recorded with other contents.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import type { Entry } from './contents.js';
import { ECC_OF_THREE, RAFT_OF_THREE, type ReleaseScenario } from './release-scenario.js';
import { isAtLeast, type Release } from './releases.js';

const ROOT = join(import.meta.dirname, '../..');
const EXPECTED = 'expected.json';
const SET_ASIDE = 'archived';

export const DUMP_FILE = 'dump.jsonl';
export const BACKUP_FILE = 'backup.rdb';

/** Data directories contain their members' addresses. These ports lie below those that `freePorts` hands out. */
export const STORED_BASE_PORT = 18_100;

export interface StoredCluster {
  readonly name: string;
  /** The first release that writes such files. */
  readonly since: string;
  readonly shape: ClusterShape;
  readonly flags: NodeFlags;
  /** Selects the recording in recordings.ts. Only `stopped` and `exported` do not end with a kill of all nodes. */
  readonly state: 'killed' | 'stopped' | 'full' | 'staging' | 'applying' | 'reshaping' | 'exported';
}

const SNAPSHOTS: NodeFlags = { 'snapshot-bytes': '1000000' };
/** The repetitive values must keep their size, to fill a node or to take many log entries. */
const FULL: NodeFlags = { compression: 'off', 'max-memory': '16mb', 'snapshot-bytes': '10000000' };
const JOURNALED: NodeFlags = { compression: 'off', persist: 'always' };
const ECC_OF_FOUR: ClusterShape = { ...ECC_OF_THREE, nodes: 4 };

const CLUSTERS: readonly StoredCluster[] = [
  { name: 'raft-killed', since: '0.1.0', shape: RAFT_OF_THREE, flags: SNAPSHOTS, state: 'killed' },
  { name: 'ecc-stopped', since: '0.3.0', shape: ECC_OF_THREE, flags: {}, state: 'stopped' },
  { name: 'ecc-killed', since: '0.3.0', shape: ECC_OF_THREE, flags: { persist: 'always' }, state: 'killed' },
  { name: 'raft-noeviction', since: '0.1.0', shape: RAFT_OF_THREE, flags: FULL, state: 'full' },
  { name: 'raft-lru', since: '0.1.0', shape: RAFT_OF_THREE, flags: { ...FULL, eviction: 'lru' }, state: 'full' },
  { name: 'ecc-staging', since: '0.5.0', shape: ECC_OF_THREE, flags: JOURNALED, state: 'staging' },
  { name: 'ecc-applying', since: '0.5.0', shape: ECC_OF_THREE, flags: JOURNALED, state: 'applying' },
  { name: 'ecc-reshaping', since: '0.5.0', shape: ECC_OF_FOUR, flags: JOURNALED, state: 'reshaping' },
];

/** The cluster whose archive holds the files of `exportsOf` instead of data directories. */
export const EXPORTS: StoredCluster = {
  name: 'exports',
  since: '0.1.0',
  shape: RAFT_OF_THREE,
  flags: SNAPSHOTS,
  state: 'exported',
};

export const exportsOf = (old: Release): string[] => (isAtLeast(old, '0.4.0') ? [DUMP_FILE, BACKUP_FILE] : [DUMP_FILE]);

/** What the release answered just before its nodes ended, or after its own restart if they ended during a write. */
export interface Expected {
  readonly atMs: number;
  readonly entries: readonly (readonly [key: string, entry: Entry])[];
  /** Redis commands for one connection. */
  readonly reads: readonly string[];
  readonly replies: readonly string[];
}

export const clustersOf = (old: Release): StoredCluster[] => CLUSTERS.filter(({ since }) => isAtLeast(old, since));

export const archiveOf = ({ release }: Release, { name }: StoredCluster): string =>
  join(ROOT, `test/release/stored/${release}-${name}.tar.br`);

/** Copies the files to be archived, so that the release may start again on the originals. It replaces an earlier copy. */
export function setAside({ folder }: ReleaseScenario, names: readonly string[]): void {
  rmSync(join(folder, SET_ASIDE), { recursive: true, force: true });
  for (const name of names) cpSync(join(folder, name), join(folder, SET_ASIDE, name), { recursive: true });
}

/** Archives what was set aside. Unlike gzip, Brotli finds what the nodes have in common. */
export function pack(scenario: ReleaseScenario, expected: Expected, archive: string): void {
  const folder = join(scenario.folder, SET_ASIDE);
  writeFileSync(join(folder, EXPECTED), JSON.stringify(expected));
  // These files describe the processes and paths of the recording machine.
  const excluded = ['claim-*', 'lock.mdb', 'start-commands.json'].map((name) => `--exclude=${name}`);
  const args = ['-cf', '-', ...excluded, ...readdirSync(folder)];
  const tar = execFileSync('tar', args, { cwd: folder, maxBuffer: Infinity });
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: 9,
    [constants.BROTLI_PARAM_LARGE_WINDOW]: 1,
    [constants.BROTLI_PARAM_LGWIN]: 28,
  };
  writeFileSync(archive, brotliCompressSync(tar, { params }));
}

/** Creates the archived files in the scenario's directory. */
export function unpack({ folder }: ReleaseScenario, archive: string): Expected {
  const params = { [constants.BROTLI_DECODER_PARAM_LARGE_WINDOW]: 1 };
  writeFileSync(join(folder, 'stored.tar'), brotliDecompressSync(readFileSync(archive), { params }));
  execFileSync('tar', ['-xmf', 'stored.tar', '--no-same-owner'], { cwd: folder });
  return JSON.parse(readFileSync(join(folder, EXPECTED), 'utf8')) as Expected;
}
