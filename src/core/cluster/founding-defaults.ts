/**
 * This module lists the defaults that have changed. An upgrade must not change how a cluster behaves, so they depend on
 * the version at which it was founded. Unlike features, they stay when the minimum version passes them. It is pure.
 */

/** The first founding version that has each default. */
const FOUNDING_DEFAULTS = {
  /** Compression is on. */
  compression: 10,
  /** `cluster-port-events` is `local`. */
  localEvents: 12,
  /** `protect-collections` is `no`. */
  evictsCollections: 13,
  /** `--persist` is `everysec`. */
  journal: 17,
} as const;

/** @param foundingVersion See `Members.foundingVersion`. */
export function hasDefault(name: keyof typeof FOUNDING_DEFAULTS, foundingVersion: number | undefined): boolean {
  return foundingVersion !== undefined && foundingVersion >= FOUNDING_DEFAULTS[name];
}
