/**
 * Names the servers with which commands are compared that Redis 7.0 lacks. `.ci/run` installs them from conda-forge, and
 * the comparisons are skipped where a variable is not set.
 */
export const NEWER_SERVERS = { valkey: process.env.VALKEY_9_SERVER, redis8: process.env.REDIS_8_SERVER } as const;
export type NewerServer = keyof typeof NEWER_SERVERS;

/** Returns the server that is needed for some commands, or undefined if Redis 7.0 has them all. */
export function newerServerFor(commands: string): NewerServer | undefined {
  if (/\b(?:X?DELEX|XACKDEL|IFNE)\b/.test(commands)) return 'redis8';
  return /\b(?:HP?(?:EXPIRE\w*|TTL)|HPERSIST|H[GS]ETEX|HGETDEL|MSETEX|(?:DEL)?IFEQ|NOSCORES|NOVALUES)\b/.test(commands)
    ? 'valkey'
    : undefined;
}
