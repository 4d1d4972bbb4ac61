/**
 * This module places the versions and miss tokens of each cluster in a range of their own, so that one which an
 * application has kept from a replaced cluster matches nothing (docs/internals/storage.md).
 */
import { featuresOf } from '../../base/features.js';
import { fnv1aOfText } from '../../base/fnv.js';
import { UNDONE_VERSIONS } from './map/cluster-map.js';

/** The versions below 2^38 are left to the clusters that have begun at 0. */
const FIRST_STEP = 2 ** 14;
/** A record holds 48 bits, of which this leaves nearly three quarters for the cluster's life. */
const STEP_COUNT = 2 ** 22;

/**
 * Returns the number after which a cluster's versions begin, which is a multiple of `UNDONE_VERSIONS`.
 * @param foundingVersion The cluster version that its founding entry states, if any.
 */
export function versionOriginOf(clusterId: string | undefined, foundingVersion = 0): number {
  if (clusterId === undefined || !featuresOf(foundingVersion).versionOrigins) return 0;
  return (FIRST_STEP + ((fnv1aOfText(clusterId) >>> 0) % STEP_COUNT)) * UNDONE_VERSIONS;
}
