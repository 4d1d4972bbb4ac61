/** Translates failures to read a Redis into dcache error codes, with messages that say what to do. */
import { DcacheError, type ErrorCode } from '../../base/errors.js';

/** The commands that the Redis user must be allowed to run. */
const COMMANDS = 'SCAN, PTTL, GET, GETRANGE, STRLEN, HSCAN, DUMP and TYPE on all keys, and CLUSTER SLOTS on a cluster';

interface Problem {
  readonly pattern: RegExp;
  readonly code: ErrorCode;
  /**
   * @param name The server's host:port.
   * @param text The error text as received.
   */
  readonly print: (name: string, text: string) => string;
}

/** Connection problems, matched by error code, or by message if there is no code. The first match wins. */
const CONNECTION_PROBLEMS: readonly Problem[] = [
  {
    pattern: /^Protocol error/,
    code: 'INVALID_ARGUMENT',
    print: (name) => `${name} does not speak the Redis protocol; check the port, and use rediss:// if it requires TLS`,
  },
  {
    pattern: /ERR_SSL|EPROTO/,
    code: 'INVALID_ARGUMENT',
    print: (name) => `the TLS handshake with ${name} failed; use redis:// if it has no TLS`,
  },
  {
    pattern: /CERT|SELF_SIGNED|UNABLE_TO_VERIFY|ALTNAME/,
    code: 'INVALID_ARGUMENT',
    print: (name, text) =>
      `the certificate of ${name} is not trusted (${text}); set NODE_EXTRA_CA_CERTS to a file with the CA that ` +
      'signed it',
  },
  {
    pattern: /^Socket timeout/,
    code: 'UNREACHABLE',
    print: (name) => `${name} stopped responding; raise --timeout to wait longer`,
  },
  {
    pattern: /ETIMEDOUT/,
    code: 'UNREACHABLE',
    print: (name) => `${name} does not respond in time; check the address, and use rediss:// only if it has TLS`,
  },
  {
    pattern: /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH/,
    code: 'UNREACHABLE',
    print: (name, text) => `no Redis is reachable at ${name} (${text}); check the address, and that it is running`,
  },
  {
    pattern: /^/,
    code: 'UNREACHABLE',
    print: (name, text) =>
      `the connection to ${name} was closed (${text}); try again when it is reachable, with rediss:// if it ` +
      'requires TLS',
  },
];

/** Error replies, matched by their first word. */
const REPLY_PROBLEMS: readonly Problem[] = [
  {
    pattern: /^NOAUTH/,
    code: 'INVALID_ARGUMENT',
    print: (name) =>
      `${name} requires a password: redis://:password@host, with the user before the colon if there is one`,
  },
  {
    pattern: /^WRONGPASS|^ERR invalid password|for 'auth'/,
    code: 'INVALID_ARGUMENT',
    print: (name) => `${name} rejected the user or password; characters like @ and / must be percent-encoded`,
  },
  {
    pattern: /^NOPERM/,
    code: 'INVALID_ARGUMENT',
    print: (name, text) => `the user lacks read permission at ${name} (${text}); it needs ${COMMANDS}`,
  },
  {
    pattern: /DB index|SELECT is not allowed/,
    code: 'INVALID_ARGUMENT',
    print: (name) => `${name} has no such database; a cluster has only 0`,
  },
  {
    pattern: /^LOADING/,
    code: 'UNREACHABLE',
    print: (name) => `${name} is still loading its own data; try again when it is done`,
  },
  {
    pattern: /^(MOVED|ASK) /,
    code: 'WRONG_NODE',
    print: (name) => `${name} migrated keys to another node during the import; load again when the resharding is over`,
  },
  {
    pattern: /^(CLUSTERDOWN|MASTERDOWN|NOMASTERLINK|TRYAGAIN|BUSY)/,
    code: 'UNREACHABLE',
    print: (name, text) => `${name} is temporarily unavailable (${text}); try again later`,
  },
  { pattern: /^/, code: 'INVALID_ARGUMENT', print: (name, text) => `${name} rejected the read: ${text}` },
];

/** @param error An error of the socket or the client library, never an error reply from the server. */
export function connectionProblem(name: string, error: Error): DcacheError {
  const code = 'code' in error && typeof error.code === 'string' ? error.code : error.message.replace(/\.$/, '');
  return problemOf(CONNECTION_PROBLEMS, name, code, error);
}

export function replyProblem(name: string, error: Error): DcacheError {
  // The reply to an unknown command repeats its arguments, which may be a password.
  const [text = ''] = error.message.split(', with args');
  return problemOf(REPLY_PROBLEMS, name, text, new Error(text));
}

function problemOf(problems: readonly Problem[], name: string, text: string, cause: Error): DcacheError {
  const problem = problems.find(({ pattern }) => pattern.test(text));
  return new DcacheError(problem?.code ?? 'INTERNAL', problem?.print(name, text) ?? text, { cause });
}
