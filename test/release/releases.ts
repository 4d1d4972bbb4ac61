/**
 * Lists the earlier releases that this build stays compatible with, and their programs, which bin/tooling/releases.mjs
 * has installed.
 */
import { listReleases, releaseFolder } from '../../bin/tooling/releases.mjs';
import { CLUSTER_VERSIONS } from '../../src/core/cluster/cluster-version.js';

export interface Release {
  /** As in package.json. */
  readonly release: string;
  readonly commit: string;
  /** Where its files are: bin/dcache, dist/, proto/. */
  readonly folder: string;
  /** Whether it can stay in a cluster in which all others run this build. */
  readonly knowsNewestVersion: boolean;
}

export const RELEASES: readonly Release[] = listReleases().map((listed) => ({
  ...listed,
  folder: releaseFolder(listed),
  knowsNewestVersion: CLUSTER_VERSIONS.every(({ release }) => !isLater(release, listed.release)),
}));

/** Whether a release is `first` or a later one. */
export function isAtLeast({ release }: Release, first: string): boolean {
  return !isLater(first, release);
}

function isLater(a: string, b: string): boolean {
  return a.localeCompare(b, 'en', { numeric: true }) > 0;
}
