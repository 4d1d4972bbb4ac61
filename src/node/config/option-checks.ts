/** Validates individual options. An error states the option's name, its value and the allowed values. */
import { parseAddress } from '../../base/address.js';
import { durationMs } from '../../base/amounts.js';
import { DcacheError } from '../../base/errors.js';
import { flagOf, type SettingName } from './settings.js';

const DAY_MS = 86_400_000;

export function address(option: SettingName, text: string, allowed = 'host:port, like 127.0.0.1:7101'): string {
  if (parseAddress(text) === undefined) throw invalid(option, text, allowed);
  return text;
}

export function whole(option: SettingName, value: number, low: number, high: number): number {
  if (!Number.isSafeInteger(value) || value < low || value > high)
    throw invalid(option, String(value), `an integer from ${low} to ${high}`);
  return value;
}

/**
 * Parses a duration into ms, or returns 0 for `off`.
 * @param text A duration such as 500ms, 30s or 24h.
 */
export function durationOrOff(option: SettingName, text: string, lowMs: number, highMs: number): number {
  if (text === 'off') return 0;
  const ms = durationMs(text);
  if (ms === undefined || ms < lowMs || ms > highMs) {
    throw invalid(option, text, `a duration from ${lowMs}ms to ${highMs / DAY_MS}d, like 500ms, 30s or 24h, or off`);
  }
  return ms;
}

export function invalid(option: SettingName, value: string, allowed: string): InvalidOption {
  return new InvalidOption(option, `is "${value}"; it must be ${allowed}`);
}

export class InvalidOption extends DcacheError {
  private readonly option: SettingName;
  private readonly problem: string;

  constructor(option: SettingName, problem: string) {
    super('CONFIG_INVALID', `--${flagOf(option)} ${problem}`);
    this.option = option;
    this.problem = problem;
  }

  /** Returns this error with the option identified by where it was given. */
  named(origins: Readonly<Partial<Record<SettingName, string>>>): DcacheError {
    const origin = origins[this.option];
    return origin === undefined ? this : new DcacheError(this.code, `${origin} ${this.problem}`, { cause: this });
  }
}
