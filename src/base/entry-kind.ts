/**
 * The first data byte of every non-empty normal Raft entry, which identifies its consumer. The numbers are stored on
 * disk and must not change.
 */
export const ENTRY_KIND = {
  /** A batch of writes for the store (store/log/write-batch.ts). */
  writes: 1,
  /** A change to the member list (cluster/membership/members.ts). */
  members: 2,
  /** A change of the cluster map in ecc mode (cluster/map/map-codec.ts). */
  map: 3,
  /** A change of the users (cluster/users/user-codec.ts). */
  users: 4,
  /** A change to the compression dictionaries (cluster/dictionaries/dictionary-codec.ts). */
  dictionaries: 5,
} as const;
