/**
 * Lists the earlier releases whose data this build opens, and their programs, which bin/tooling/releases.mjs
 * installs when a test first needs them.
 */
import { isObtainable, listReleases, releaseFolder } from '../../bin/tooling/releases.mjs';
import { MIN_CLUSTER_VERSION } from '../../src/base/features.js';
import { CLUSTER_VERSIONS, releaseOf } from '../../src/core/cluster/cluster-version.js';
import { needs, type Requirement } from '../support/requirements.js';

export interface Release {
  /** As in package.json. */
  readonly release: string;
  readonly commit: string;
  /** Where its files are after `prepareRelease`: bin/dcache, dist/, proto/. */
  readonly folder: string;
  /** Whether it can stay in a cluster in which all others run this build. */
  readonly knowsNewestVersion: boolean;
}

export const RELEASES: readonly Release[] = listReleases().map((listed) => ({
  ...listed,
  folder: releaseFolder(listed),
  knowsNewestVersion: CLUSTER_VERSIONS.every(({ release }) => !isLater(release, listed.release)),
}));

/** Returns the options of a test or suite that runs these releases. */
export const needsReleases = (releases: readonly Release[]): Requirement =>
  needs('the git history (git fetch --unshallow) or DCACHE_RELEASES', releases.every(isObtainable));

export const NEEDS_RELEASES = needsReleases(RELEASES);

/** The releases whose programs, clients and running clusters work with this build. Of the others, only data counts. */
export const SUPPORTED_RELEASES: readonly Release[] = RELEASES.filter((each) =>
  isAtLeast(each, releaseOf(MIN_CLUSTER_VERSION)),
);

/** Whether a release is `first` or a later one. */
export function isAtLeast({ release }: Release, first: string): boolean {
  return !isLater(first, release);
}

function isLater(a: string, b: string): boolean {
  return a.localeCompare(b, 'en', { numeric: true }) > 0;
}
