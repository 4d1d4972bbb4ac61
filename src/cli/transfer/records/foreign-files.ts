/** Recognises file formats that `kv load` cannot read, names them, and advises how to import their content. */
import { DcacheError } from '../../../base/errors.js';
import { quoted } from '../../../base/shell-words.js';
import type { RecordFormat } from './fields.js';

interface Form {
  /** Matches the first bytes of the file, decoded as one character per byte. */
  readonly begins: string | RegExp;
  readonly name: string;
  readonly advice: (file: string) => string;
  /**
   * Set if the file is readable when this format is requested explicitly. It is not assumed, because such lines may be
   * anything.
   */
  readonly format?: RecordFormat;
}

const FROM_RUNNING = 'dcache can import from a running Redis: dcache kv load redis://HOST:PORT';
const from = (file: string): string => (file === 'stdin' ? '' : ` < ${quoted(file)}`);
const UNPACK = (command: string) => (file: string) =>
  `Unpack it first: ${command}${file === 'stdin' ? '' : ` ${quoted(file)}`} | dcache kv load -`;
const SAVE_AS_CSV = (): string => 'Save the sheet as "CSV UTF-8" and load that';

const BINARY: readonly Form[] = [
  { begins: '\x1f\x8b', name: 'compressed (gzip)', advice: UNPACK('gzip -dc') },
  { begins: '\x28\xb5\x2f\xfd', name: 'compressed (zstd)', advice: UNPACK('zstd -dc') },
  { begins: /^BZh\d/, name: 'compressed (bzip2)', advice: UNPACK('bzip2 -dc') },
  { begins: '\xfd7zXZ', name: 'compressed (xz)', advice: UNPACK('xz -dc') },
  { begins: 'PK\x03\x04', name: 'a spreadsheet (xlsx, ods) or another zip file', advice: SAVE_AS_CSV },
  { begins: '\xd0\xcf\x11\xe0', name: 'a spreadsheet (xls)', advice: SAVE_AS_CSV },
  { begins: 'SQLite format 3', name: 'a SQLite database', advice: () => 'Export the table as CSV and load that' },
];

const HOLDS_NO_VALUES = 'It has keys without their values';

const TEXT: readonly Form[] = [
  {
    begins: /^key=\S+ exp=-?\d+ /,
    name: 'a list of keys as memcached writes it (lru_crawler metadump)',
    advice: () => `${HOLDS_NO_VALUES}; use a script to read each key from memcached and set it in dcache`,
  },
  {
    begins: /^ITEM \S+ \[\d+ b; \d+ s\]/,
    name: 'a list of keys as memcached writes it (stats cachedump)',
    advice: () => `${HOLDS_NO_VALUES}; use a script to read each key from memcached and set it in dcache`,
  },
  {
    begins: /^(?:SET|HSET|SELECT|RPUSH|SADD|ZADD|DEL|FLUSHDB|FLUSHALL) /i,
    name: 'a list of Redis commands',
    advice: (file) => `Send it to the Redis port of a node: redis-cli -p 7501${from(file)}. Or: ${FROM_RUNNING}`,
  },
  {
    begins: /^<(?:!doctype|html|\?xml)/i,
    name: 'a web page or XML',
    advice: () => 'Perhaps a download has failed',
  },
  {
    begins: /^# Scanning the entire keyspace/,
    name: 'a report of `redis-cli --bigkeys`',
    advice: () => `${HOLDS_NO_VALUES}: ${FROM_RUNNING}`,
  },
  {
    begins: /^database,type,key,size_in_bytes/,
    name: 'a memory report of rdb-tools',
    advice: () => `${HOLDS_NO_VALUES}; \`rdb --command json\` writes a file with them`,
  },
  { begins: /^\/[/*]/, name: 'JSON with comments', advice: () => 'Remove the comments' },
  {
    begins: /^(?:export\s+)?[A-Z_][\w.-]*=/i,
    name: 'settings',
    format: 'env',
    advice: () => 'Java properties need --format properties',
  },
  {
    begins: /^(?:- )?[^\s:{}[\],"'#&*!|>%@`][^:]*: /,
    name: 'YAML',
    format: 'yaml',
    advice: () => 'Otherwise convert it to JSON lines, like {"key": "fruit", "value": "cherry"}',
  },
  {
    begins: /^"?[^\s,;{}[\]"`]+"?$/,
    name: 'a list of words, perhaps of keys as `redis-cli --scan` writes them',
    advice: () => `${HOLDS_NO_VALUES} then: ${FROM_RUNNING}`,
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

function refuse(forms: readonly Form[], file: string, text: string): void {
  const form = forms.find(({ begins }) => (typeof begins === 'string' ? text.startsWith(begins) : begins.test(text)));
  if (form === undefined) return;
  const typed = `dcache kv load ${file === 'stdin' ? '-' : quoted(file)} --format ${form.format}`;
  const what =
    form.format === undefined
      ? `${file} is ${form.name}, which \`kv load\` does not read`
      : `${file} may be ${form.name}; if so: ${typed}`;
  throw new DcacheError('INVALID_ARGUMENT', `${what}. ${form.advice(file)}`);
}
