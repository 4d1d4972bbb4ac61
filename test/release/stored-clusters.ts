/**
 * Defines the archives in stored/. Each holds the data directories of three nodes of a release, and what that release
 * read from them, so an archive stays valid when record.ts writes other contents for later releases.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import type { Entry } from './contents.js';
import { ECC_OF_THREE, RAFT_OF_THREE, type ReleaseScenario } from './release-scenario.js';
import { isAtLeast, type Release } from './releases.js';

const ROOT = join(import.meta.dirname, '../..');
const EXPECTED = 'expected.json';

/** Data directories contain their members' addresses. These ports lie below those that `freePorts` hands out. */
export const STORED_BASE_PORT = 18_100;

export interface StoredCluster {
  readonly name: string;
  /** The first release that writes such files. */
  readonly since: string;
  readonly shape: ClusterShape;
  readonly flags: NodeFlags;
  readonly isKilled: boolean;
}

const CLUSTERS: readonly StoredCluster[] = [
  { name: 'raft-killed', since: '0.1.0', shape: RAFT_OF_THREE, flags: { 'snapshot-bytes': '1000000' }, isKilled: true },
  { name: 'ecc-stopped', since: '0.3.0', shape: ECC_OF_THREE, flags: {}, isKilled: false },
  { name: 'ecc-killed', since: '0.3.0', shape: ECC_OF_THREE, flags: { persist: 'always' }, isKilled: true },
];

/** What the release answered just before its nodes ended. */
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

/** Archives the directories of nodes that have exited. Unlike gzip, Brotli finds what the three have in common. */
export function pack({ folder, founders }: ReleaseScenario, expected: Expected, archive: string): void {
  writeFileSync(join(folder, EXPECTED), JSON.stringify(expected));
  // These files describe the processes and paths of the recording machine.
  const excluded = ['claim-*', 'lock.mdb', 'start-commands.json'].map((name) => `--exclude=${name}`);
  const args = ['-cf', '-', ...excluded, EXPECTED, ...founders.map((id) => `data-${id}`)];
  const tar = execFileSync('tar', args, { cwd: folder, maxBuffer: Infinity });
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
  writeFileSync(archive, brotliCompressSync(tar, { params }));
}

/** Creates the data directories of the scenario's founders. */
export function unpack({ folder }: ReleaseScenario, archive: string): Expected {
  writeFileSync(join(folder, 'stored.tar'), brotliDecompressSync(readFileSync(archive)));
  execFileSync('tar', ['-xmf', 'stored.tar', '--no-same-owner'], { cwd: folder });
  return JSON.parse(readFileSync(join(folder, EXPECTED), 'utf8')) as Expected;
}
