/** Defines the flags and arguments that several kv commands share, and converts them for the client. */
import { Args, Flags } from '@oclif/core';
import { type Connection, parseDuration } from '../../admin/connection.js';
import { withClient } from '../../admin/with-client.js';
import { DcacheError } from '../../base/errors.js';
import type { DcacheClient } from '../../client/client.js';
import { selectDatabase } from '../../client/databases.js';
import { DATABASES } from '../../protocol/databases.js';
import { connectionFlags } from '../base-command.js';

export const DB_RANGE = { min: 0, max: DATABASES - 1, helpValue: 'NUMBER' };

/** The flags of commands that work in one database. */
export const databaseFlags = {
  ...connectionFlags,
  db: Flags.integer({ ...DB_RANGE, description: 'Redis database, 0 to 15', default: 0 }),
};

/** Works like `withClient`, in the database of `--db`. */
export function withDatabase<T>(
  flags: Connection & { readonly db: number },
  work: (client: DcacheClient<Buffer>) => Promise<T>,
): Promise<T> {
  return withClient(flags, (client) => {
    selectDatabase(client, flags.db);
    return work(client);
  });
}

export const keyArg = { key: Args.string({ description: 'the key', required: true }) };

export const ttlFlag = {
  ttl: Flags.string({
    description: 'TTL of the key, like 500ms, 30s, 12h or 7d; if omitted, the key does not expire',
    env: 'DCACHE_TTL',
    helpValue: 'TIME',
  }),
};

export const fileFlag = {
  file: Flags.file({ char: 'f', description: 'read the value from this file; - for stdin', env: 'DCACHE_FILE' }),
};

/** The key prefix argument. `parseKeyArgument` converts it to bytes. */
export const prefixArg = {
  prefix: Args.string({ description: 'key prefix; if omitted, all keys' }),
};

/**
 * Returns a hint for Redis users whose prefix matched no key because it is a glob pattern, or undefined if it is not a
 * pattern.
 */
export function patternHint(prefix: string | undefined): string | undefined {
  if (prefix === undefined || !/[*?]/.test(prefix)) return undefined;
  const begin = prefix.slice(0, prefix.search(/[*?]/));
  const instead = begin === '' ? 'omit it for all keys' : `try: ${begin}`;
  return `no key begins with "${prefix}": this is a prefix, not a pattern; ${instead}`;
}

/** Returns `--ttl` in ms. Throws INVALID_ARGUMENT. */
export function ttlOf(flags: { readonly ttl?: string | undefined }): number | undefined {
  if (flags.ttl === undefined) return undefined;
  const isTyped = process.argv.some((word) => word.startsWith('--ttl'));
  // A variable left over in a shell would otherwise silently make every key expire.
  if (!isTyped && process.stderr.isTTY) process.stderr.write(`DCACHE_TTL is set: --ttl ${flags.ttl}\n`);
  return parseDuration('ttl', flags.ttl);
}

/** Parses an integer from the command line. Throws INVALID_ARGUMENT, naming `what`. */
export function parseInteger(what: string, text: string): bigint {
  if (/^[+-]?\d+$/.test(text)) return BigInt(text);
  throw new DcacheError('INVALID_ARGUMENT', `${what} is "${text}"; it must be an integer, like 1 or -20`);
}

/** Parses KEY=VALUE, splitting at the first =. Throws INVALID_ARGUMENT. */
export function parseEntry(text: string): [string, Buffer] {
  const at = text.indexOf('=');
  if (at < 1) throw new DcacheError('INVALID_ARGUMENT', `"${text}" is not KEY=VALUE, like fruit=cherry`);
  return [text.slice(0, at), Buffer.from(text.slice(at + 1))];
}
