/**
 * This module is the public error table, with one row per code. Code, documentation and clients branch on the code,
 * never on the text. `test/base/errors.test.ts` checks the table against the README and the proto comments, so a row
 * cannot go missing.
 *
 * A request has one of three outcomes: done, definitely not done, or unknown. `outcome` says which of the last two an
 * error means for a write. A read has no effect and can be retried either way.
 */

/** The gRPC status names; see https://grpc.io/docs/guides/status-codes/ */
export type GrpcStatusName =
  | 'INVALID_ARGUMENT'
  | 'NOT_FOUND'
  | 'RESOURCE_EXHAUSTED'
  | 'FAILED_PRECONDITION'
  | 'ALREADY_EXISTS'
  | 'UNAVAILABLE'
  | 'DEADLINE_EXCEEDED'
  | 'UNIMPLEMENTED'
  | 'UNAUTHENTICATED'
  | 'PERMISSION_DENIED'
  | 'DATA_LOSS'
  | 'UNKNOWN'
  | 'CANCELLED'
  | 'INTERNAL';

/** `not-done`: the write has not happened and never will. `unknown`: it may happen, or have happened. */
export type Outcome = 'not-done' | 'unknown';

interface ErrorRow {
  readonly grpcStatus: GrpcStatusName;
  readonly exitCode: number;
  readonly outcome: Outcome;
  /** Whether retrying the same request can succeed without any intervention. */
  readonly retryable: boolean;
  readonly meaning: string;
}

export const EXIT_OK = 0;
/** The exit code for a definite "no", such as a missing key. It is not a failure of the cache. */
export const EXIT_NEGATIVE = 1;
export const EXIT_USAGE = 2;
export const EXIT_UNAVAILABLE = 3;
export const EXIT_UNKNOWN_OUTCOME = 4;
export const EXIT_CANNOT_START = 5;
export const EXIT_DATA = 6;
export const EXIT_INTERNAL = 70;
/** The exit code of a node stopped by `cluster restart`. Its supervisor starts it again. */
export const EXIT_RESTART = 75;

/** The meaning of each exit code, for scripts. */
export const EXIT_CODES = [
  { exitCode: EXIT_OK, meaning: 'Done.' },
  { exitCode: EXIT_NEGATIVE, meaning: 'A negative result: the key does not exist, or a condition was not met.' },
  { exitCode: EXIT_USAGE, meaning: 'Usage error: the command is malformed or not permitted.' },
  { exitCode: EXIT_UNAVAILABLE, meaning: 'Not applied: the cluster is unavailable. A later retry may succeed.' },
  { exitCode: EXIT_UNKNOWN_OUTCOME, meaning: 'No reply arrived: a write may or may not have been applied.' },
  { exitCode: EXIT_CANNOT_START, meaning: 'The node cannot start with this configuration.' },
  {
    exitCode: EXIT_DATA,
    meaning: 'Data is lost, cannot be read or written (in the cluster or a data directory), or has the wrong type.',
  },
  { exitCode: EXIT_INTERNAL, meaning: 'An internal error: a bug in dcache.' },
  {
    exitCode: EXIT_RESTART,
    meaning: '`node start` only: the node shut down gracefully and should be restarted immediately.',
  },
] as const;

const row = (
  grpcStatus: GrpcStatusName,
  exitCode: number,
  outcome: Outcome,
  retryable: boolean,
  meaning: string,
): ErrorRow => ({ grpcStatus, exitCode, outcome, retryable, meaning });

export const ERRORS = {
  INVALID_ARGUMENT: row('INVALID_ARGUMENT', EXIT_USAGE, 'not-done', false, 'A request or flag is malformed.'),
  KEY_TOO_LARGE: row(
    'INVALID_ARGUMENT',
    EXIT_USAGE,
    'not-done',
    false,
    'The key is empty or exceeds the key size limit.',
  ),
  VALUE_TOO_LARGE: row('INVALID_ARGUMENT', EXIT_USAGE, 'not-done', false, 'The value exceeds the value size limit.'),
  NOT_FOUND: row('NOT_FOUND', EXIT_NEGATIVE, 'not-done', false, 'The key does not exist.'),
  OVERLOADED: row('RESOURCE_EXHAUSTED', EXIT_UNAVAILABLE, 'not-done', true, 'A bounded queue is full; slow down.'),
  KEY_LOCKED: row(
    'UNAVAILABLE',
    EXIT_UNAVAILABLE,
    'not-done',
    true,
    'Another transaction has locked the key. Only nodes receive this code, and they keep waiting.',
  ),
  NO_LEADER: row(
    'UNAVAILABLE',
    EXIT_UNAVAILABLE,
    'not-done',
    true,
    'No leader or primary accepted the request in time, as in an election, or the node is still joining.',
  ),
  WRONG_NODE: row(
    'UNAVAILABLE',
    EXIT_UNAVAILABLE,
    'not-done',
    true,
    'The node is not the leader or primary for the key.',
  ),
  NOT_ENOUGH_NODES: row('UNAVAILABLE', EXIT_UNAVAILABLE, 'not-done', true, 'Too few nodes are up.'),
  DATA_LOSS: row(
    'DATA_LOSS',
    EXIT_DATA,
    'not-done',
    false,
    'More nodes lost their data than the cluster tolerates; an operator must decide how to continue.',
  ),
  SHUTTING_DOWN: row('UNAVAILABLE', EXIT_UNAVAILABLE, 'not-done', true, 'The node is stopping; try another node.'),
  UNREACHABLE: row('UNAVAILABLE', EXIT_UNAVAILABLE, 'not-done', true, 'None of the endpoints is reachable.'),
  DEADLINE_EXCEEDED: row(
    'DEADLINE_EXCEEDED',
    EXIT_UNKNOWN_OUTCOME,
    'unknown',
    false,
    'No reply arrived within the deadline.',
  ),
  OUTCOME_UNKNOWN: row(
    'UNKNOWN',
    EXIT_UNKNOWN_OUTCOME,
    'unknown',
    false,
    'The reply was lost; the write may have been applied.',
  ),
  VALUE_UNREADABLE: row(
    'FAILED_PRECONDITION',
    EXIT_DATA,
    'unknown',
    false,
    "The value exists, but the client's codec cannot decode it.",
  ),
  WRONG_TYPE: row(
    'FAILED_PRECONDITION',
    EXIT_DATA,
    'not-done',
    false,
    'The key holds a different data type than the operation requires.',
  ),
  NOT_AUTHENTICATED: row(
    'UNAUTHENTICATED',
    EXIT_USAGE,
    'not-done',
    false,
    'The cluster requires authentication, and the credentials are missing or wrong.',
  ),
  NOT_ALLOWED: row('PERMISSION_DENIED', EXIT_USAGE, 'not-done', false, 'The user lacks permission for the operation.'),
  CONFIG_INVALID: row('INVALID_ARGUMENT', EXIT_CANNOT_START, 'not-done', false, 'The configuration is invalid.'),
  PORT_IN_USE: row('FAILED_PRECONDITION', EXIT_CANNOT_START, 'not-done', false, 'Another process listens on the port.'),
  NODE_ID_IN_USE: row('ALREADY_EXISTS', EXIT_CANNOT_START, 'not-done', false, 'A live node has the same node id.'),
  NOT_A_MEMBER: row(
    'FAILED_PRECONDITION',
    EXIT_CANNOT_START,
    'not-done',
    false,
    'The node is not a member of the cluster.',
  ),
  WRONG_CLUSTER: row(
    'FAILED_PRECONDITION',
    EXIT_CANNOT_START,
    'not-done',
    false,
    'The data or the peer belongs to another cluster.',
  ),
  DATA_CORRUPT: row('DATA_LOSS', EXIT_DATA, 'not-done', false, 'The data directory cannot be read.'),
  DISK_FULL: row(
    'RESOURCE_EXHAUSTED',
    EXIT_DATA,
    'not-done',
    false,
    'The data directory, or the output of a command, cannot be written.',
  ),
  CANCELLED: row('CANCELLED', EXIT_UNAVAILABLE, 'not-done', false, 'The caller cancelled the request.'),
  INTERNAL: row('INTERNAL', EXIT_INTERNAL, 'unknown', false, 'A bug in dcache; please report it.'),
  ECC_UNDECODABLE: row(
    'UNAVAILABLE',
    EXIT_UNAVAILABLE,
    'not-done',
    true,
    'Too few shards are available for a rebuild.',
  ),
  CHECKSUM_MISMATCH: row('DATA_LOSS', EXIT_DATA, 'not-done', false, 'Data does not match its checksum.'),
  CODEC_WORKER_LOST: row(
    'UNAVAILABLE',
    EXIT_UNAVAILABLE,
    'not-done',
    true,
    'A codec thread crashed while running the task.',
  ),
  STORE_FULL: row('RESOURCE_EXHAUSTED', EXIT_UNAVAILABLE, 'not-done', false, 'The memory limit is reached.'),
  DATA_OMITTED: row('DATA_LOSS', EXIT_DATA, 'not-done', false, 'An import or export left out or changed some data.'),
  NO_REPLICAS: row(
    'FAILED_PRECONDITION',
    EXIT_UNAVAILABLE,
    'not-done',
    false,
    'Fewer nodes are in sync than min-replicas-to-write requires.',
  ),
  INTERNAL_NOT_APPLIED: row(
    'INTERNAL',
    EXIT_INTERNAL,
    'not-done',
    false,
    'A bug in dcache made the request fail before it had any effect; please report it.',
  ),
  QUARANTINED: row(
    'FAILED_PRECONDITION',
    EXIT_UNAVAILABLE,
    'not-done',
    false,
    'The key, job or partition has triggered a bug in dcache, and is refused so that it does no further harm.',
  ),
  REFRESH_FAILED: row(
    'UNKNOWN',
    EXIT_UNAVAILABLE,
    'not-done',
    false,
    "The client's background refresh of a stale value has failed. The cause has the application's error.",
  ),
} as const satisfies Record<string, ErrorRow>;

export type ErrorCode = keyof typeof ERRORS;

export const ERROR_CODES = Object.keys(ERRORS) as readonly ErrorCode[];

export function isErrorCode(text: string): text is ErrorCode {
  return Object.hasOwn(ERRORS, text);
}

/** The login of a URL. The examples in messages have the password `password`. */
const LOGIN = /(\w:\/\/)(?![\w[\]]{0,8}:password@)\S{1,2048}@/g;

/** Keeps passwords out of messages that repeat what a user has typed. */
export function withoutLogins(text: string): string {
  return text.includes('@') ? text.replace(LOGIN, '$1...@') : text;
}

/**
 * The class of every error that leaves dcache. The message is for humans and names the thing, the limit and what to do
 * next; applications read `code`.
 */
export class DcacheError extends Error {
  override readonly name = 'DcacheError';
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, options: { readonly cause?: unknown } = {}) {
    super(withoutLogins(message), options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
  }

  /** What the error means for a write: definitely not done, or unknown. */
  get outcome(): Outcome {
    return ERRORS[this.code].outcome;
  }

  get retryable(): boolean {
    return ERRORS[this.code].retryable;
  }

  get exitCode(): number {
    return ERRORS[this.code].exitCode;
  }
}

/**
 * Signals that the address is reachable but no connection could be established: one end requires TLS, or rejects what
 * the other has presented.
 */
export class UnsafeAddress extends DcacheError {
  /** Whether the peer sent no byte, as a proxy also does while nothing listens behind it. */
  readonly isMute: boolean;

  constructor(address: string, reason: string, isMute = false) {
    super('UNREACHABLE', `${address} cannot be used: ${reason}`);
    this.isMute = isMute;
  }
}

/** Returns the error itself if it is a DcacheError, otherwise an INTERNAL error with the original as its cause. */
export function asDcacheError(error: unknown): DcacheError {
  if (error instanceof DcacheError) return error;
  return new DcacheError('INTERNAL', reasonOf(error), { cause: error });
}

/** Returns whether a thrown value is a bug in dcache, rather than a refusal or the report of a bug that was contained. */
export function isInternalError(error: unknown): boolean {
  return !(error instanceof DcacheError) || (error.code === 'INTERNAL' && !error.message.startsWith('internal error'));
}

const FATAL = '; it has ended a node';

/** Returns the reply to a request that has met a bug (I163). It has no details, because those may quote other data. */
export function internalFailure(mayHaveApplied: boolean, isFatal = false): DcacheError {
  const outcome = mayHaveApplied ? 'the write may or may not have been applied' : 'nothing was changed';
  return new DcacheError(
    mayHaveApplied ? 'INTERNAL' : 'INTERNAL_NOT_APPLIED',
    `internal error, ${outcome}${isFatal ? FATAL : ''}; \`dcache cluster bug-report\` collects the details`,
  );
}

/** Returns whether the request may have ended its node, so that not even its parts may be sent again (I202). */
export function isFatalFailure(error: DcacheError): boolean {
  return error.message.startsWith('internal error') && error.message.includes(FATAL);
}

/** Returns the message of a thrown value. */
export function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function invalid(message: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', message);
}
