/** The type bytes of values in RDB files and DUMP payloads. */
export const TYPE = {
  string: 0,
  list: 1,
  set: 2,
  zset: 3,
  hash: 4,
  'zset with doubles': 5,
  module: 7,
  'hash as zipmap': 9,
  'list as ziplist': 10,
  'set as intset': 11,
  'zset as ziplist': 12,
  'hash as ziplist': 13,
  'list of ziplists': 14,
  'hash as listpack': 16,
  'zset as listpack': 17,
  'list of listpacks': 18,
  'set as listpack': 20,
  array: 28,
} as const;

export const OPCODE = {
  /** An eviction statistic of Redis Enterprise. */
  ramLru: 107,
  /** An unfinished slot import in Valkey, and a module's metadata for the next key in Redis. */
  slotImportOrKeyMetadata: 243,
  slotInfo: 244,
  moduleAux: 247,
  idle: 248,
  frequency: 249,
  aux: 250,
  resizeDatabase: 251,
  expiryMs: 252,
  expirySeconds: 253,
  selectDatabase: 254,
  end: 255,
} as const;

export const FIELD_EXPIRY_AUX = 'dcache-field-expiry';

/** The type bytes and opcodes of release candidates that cannot be loaded. */
export const OBSOLETE_ENCODINGS: ReadonlyMap<number, string> = new Map([
  [6, 'a module value in the format of a release candidate of Redis 4.0'],
  [246, 'a function library in the format of a release candidate of Redis 7.0'],
]);
