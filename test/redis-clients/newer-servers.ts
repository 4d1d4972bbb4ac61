/**
 * Names the servers with which commands are compared that Redis 7.0 lacks. `.ci/run` installs them from conda-forge, and
 * the comparisons are skipped where a variable is not set.
 */
import { type Requirement, needs } from '../support/requirements.js';

export const NEWER_SERVERS = {
  valkey: process.env.VALKEY_9_SERVER,
  redis8: process.env.REDIS_8_SERVER,
  kvrocks: process.env.KVROCKS,
} as const;
export type NewerServer = keyof typeof NEWER_SERVERS;

/** Skips a test whose server is not installed. */
export const needsServer = (program: string | undefined): Requirement =>
  needs('the server that it names (redis-server, VALKEY_9_SERVER, REDIS_8_SERVER or KVROCKS)', program !== undefined);

/** Returns the server that is needed for some commands, or undefined if Redis 7.0 has them all. */
export function newerServerFor(commands: string): NewerServer | undefined {
  if (commands.includes('JSON.')) return 'kvrocks';
  if (/\b(?:X?DELEX|XACKDEL|IFNE|IFDEQ|IFDNE|DIGEST)\b/.test(commands)) return 'redis8';
  return /\b(?:HP?(?:EXPIRE\w*|TTL)|HPERSIST|H[GS]ETEX|HGETDEL|MSETEX|(?:DEL)?IFEQ|NOSCORES|NOVALUES)\b/.test(commands)
    ? 'valkey'
    : undefined;
}
