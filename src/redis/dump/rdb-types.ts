/** The type bytes of values in RDB files and DUMP payloads. */
export const TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zset: 3,
  hash: 4,
  'zset with doubles': 5,
  'set as intset': 11,
  'zset as ziplist': 12,
  'hash as ziplist': 13,
  'list of ziplists': 14,
  'hash as listpack': 16,
  'zset as listpack': 17,
  'list of listpacks': 18,
  'set as listpack': 20,
} as const;
