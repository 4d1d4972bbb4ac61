/** Recognises file formats that `kv load` cannot read, names them, and advises how to import their content. */
import { DcacheError } from '../../base/errors.js';
import { quoted } from '../../base/shell-words.js';
import type { RecordFormat } from './fields.js';

interface FileSignature {
  /** Matches the first bytes of the file, decoded as one character per byte. */
  readonly signature: string | RegExp;
  readonly name: string;
  readonly advice: (file: string) => string;
  /**
   * Set if the file is readable when this format is requested explicitly. It is not assumed, because such lines may be
   * anything.
   */
  readonly format?: RecordFormat;
}

const LIVE_IMPORT_HINT = 'dcache can import from a running Redis: dcache kv load redis://HOST:PORT';
const from = (file: string): string => (file === 'stdin' ? '' : ` < ${quoted(file)}`);
const UNPACK_HINT = (command: string) => (file: string) =>
  `Unpack it first: ${command}${file === 'stdin' ? '' : ` ${quoted(file)}`} | dcache kv load -`;
const SAVE_AS_CSV = (): string => 'Save the sheet as "CSV UTF-8" and load that';

const BINARY: readonly FileSignature[] = [
  { signature: '\x1f\x8b', name: 'compressed (gzip)', advice: UNPACK_HINT('gzip -dc') },
  { signature: '\x28\xb5\x2f\xfd', name: 'compressed (zstd)', advice: UNPACK_HINT('zstd -dc') },
  { signature: /^BZh\d/, name: 'compressed (bzip2)', advice: UNPACK_HINT('bzip2 -dc') },
  { signature: '\xfd7zXZ', name: 'compressed (xz)', advice: UNPACK_HINT('xz -dc') },
  { signature: 'PK\x03\x04', name: 'a spreadsheet (xlsx, ods) or another zip file', advice: SAVE_AS_CSV },
  { signature: '\xd0\xcf\x11\xe0', name: 'a spreadsheet (xls)', advice: SAVE_AS_CSV },
  { signature: 'SQLite format 3', name: 'a SQLite database', advice: () => 'Export the table as CSV and load that' },
];

const NO_VALUES_HINT = 'It has keys without their values';

const TEXT: readonly FileSignature[] = [
  {
    signature: /^key=\S+ exp=-?\d+ /,
    name: 'a list of keys as memcached writes it (lru_crawler metadump)',
    advice: () => `${NO_VALUES_HINT}; use a script to read each key from memcached and set it in dcache`,
  },
  {
    signature: /^ITEM \S+ \[\d+ b; \d+ s\]/,
    name: 'a list of keys as memcached writes it (stats cachedump)',
    advice: () => `${NO_VALUES_HINT}; use a script to read each key from memcached and set it in dcache`,
  },
  {
    signature: /^(?:SET|HSET|SELECT|RPUSH|SADD|ZADD|DEL|FLUSHDB|FLUSHALL) /i,
    name: 'a list of Redis commands',
    advice: (file) => `Send it to the Redis port of a node: redis-cli -p 7501${from(file)}. Or: ${LIVE_IMPORT_HINT}`,
  },
  {
    signature: /^<(?:!doctype|html|\?xml)/i,
    name: 'a web page or XML',
    advice: () => 'Perhaps a download has failed',
  },
  {
    signature: /^# Scanning the entire keyspace/,
    name: 'a report of `redis-cli --bigkeys`',
    advice: () => `${NO_VALUES_HINT}: ${LIVE_IMPORT_HINT}`,
  },
  {
    signature: /^database,type,key,size_in_bytes/,
    name: 'a memory report of rdb-tools',
    advice: () => `${NO_VALUES_HINT}; \`rdb --command json\` writes a file with them`,
  },
  { signature: /^\/[/*]/, name: 'JSON with comments', advice: () => 'Remove the comments' },
  {
    signature: /^(?:export\s+)?[A-Z_][\w.-]*=/i,
    name: 'settings',
    format: 'env',
    advice: () => 'Java properties need --format properties',
  },
  {
    signature: /^(?:- )?[^\s:{}[\],"'#&*!|>%@`][^:]*: /,
    name: 'YAML',
    format: 'yaml',
    advice: () => 'Otherwise convert it to JSON lines, like {"key": "fruit", "value": "cherry"}',
  },
  {
    signature: /^"?[^\s,;{}[\]"`]+"?$/,
    name: 'a list of words, perhaps of keys as `redis-cli --scan` writes them',
    advice: () => `${NO_VALUES_HINT} then: ${LIVE_IMPORT_HINT}`,
  },
];

/**
 * Throws INVALID_ARGUMENT for a known binary format or another program's file format.
 * @param head The first bytes of the file.
 */
export function refuseForeignBytes(file: string, head: Buffer): void {
  refuse(BINARY, file, head.toString('latin1'));
}

/**
 * Throws INVALID_ARGUMENT if the line belongs to a known foreign format.
 * @param line The first non-empty line, which is not a record.
 */
export function refuseForeignText(file: string, line: string): void {
  refuse(TEXT, file, line.trim());
}

function refuse(signatures: readonly FileSignature[], file: string, text: string): void {
  const form = signatures.find(({ signature }) =>
    typeof signature === 'string' ? text.startsWith(signature) : signature.test(text),
  );
  if (form === undefined) return;
  const typed = `dcache kv load ${file === 'stdin' ? '-' : quoted(file)} --format ${form.format}`;
  const what =
    form.format === undefined
      ? `${file} is ${form.name}, which \`kv load\` does not read`
      : `${file} may be ${form.name}; if so: ${typed}`;
  throw new DcacheError('INVALID_ARGUMENT', `${what}. ${form.advice(file)}`);
}
