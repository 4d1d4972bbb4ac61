/** Describes how an operator's command reaches a cluster, and parses the values of its flags. */
import { durationMs } from '../base/amounts.js';
import { DcacheError } from '../base/errors.js';
import { mayHoldLogin } from '../base/address.js';
import type { CredentialFlags } from './credentials.js';

/** The parsed values of the connection flags. */
export interface Connection extends CredentialFlags {
  readonly endpoints: string;
  readonly timeout: string;
}

export function splitEndpoints(text: string): string[] {
  if (mayHoldLogin(text)) {
    const login = 'give a login with --user and --password-file';
    throw new DcacheError('CONFIG_INVALID', `--endpoints takes host:port, like 127.0.0.1:7101, and no URL; ${login}`);
  }
  return text
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');
}

/** Parses a duration such as 500ms, 5s or 1.5h into ms. Throws INVALID_ARGUMENT, naming the flag. */
export function parseDuration(flag: string, text: string): number {
  return parseTime(`--${flag}`, text);
}

/** Parses a duration like `parseDuration`, for a value that is not a flag. */
export function parseTime(what: string, text: string): number {
  const ms = durationMs(text);
  if (ms === undefined) {
    throw new DcacheError(
      'INVALID_ARGUMENT',
      `${what} is "${text}"; it must be a number with a unit: ms, s, m, h or d, like 500ms or 5s`,
    );
  }
  return ms;
}
