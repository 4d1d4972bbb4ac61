/**
 * This module gives each cluster its own origin for versions and miss tokens. One that an application has kept from a
 * replaced cluster then matches by a chance of one in a billion (docs/internals/storage.md).
 */
import { featuresOf } from '../../base/features.js';
import { fnv1aOfText } from '../../base/fnv.js';

/** Lower versions are left to the clusters that have begun at 0. */
const MIN_ORIGIN = 2 ** 26;
/** V8 allocates nothing for an integer below 2^31, which leaves each partition a billion such versions. */
const MAX_ORIGIN = 2 ** 30;

/**
 * Returns the number after which a cluster's versions begin.
 * @param foundingVersion The cluster version that its founding entry states, if any.
 */
export function versionOriginOf(clusterId: string | undefined, foundingVersion = 0): number {
  if (clusterId === undefined || !featuresOf(foundingVersion).versionOrigins) return 0;
  return MIN_ORIGIN + ((fnv1aOfText(clusterId) >>> 0) % (MAX_ORIGIN - MIN_ORIGIN));
}
