/** The first byte of the data of every normal Raft entry that is not empty: who it is for. On disk; numbers stay. */
export const ENTRY_KIND = {
  /** A batch of writes for the store (store/log/write-batch.ts). */
  writes: 1,
  /** A change of the list of nodes (cluster/membership/members.ts). */
  members: 2,
  /** A change of the cluster map in ecc mode (cluster/map/map-codec.ts). */
  map: 3,
  /** A change of the users (cluster/users/user-codec.ts). */
  users: 4,
  /** A change of the dictionaries that values are packed with (cluster/dictionaries/dictionary-codec.ts). */
  dictionaries: 5,
} as const;
