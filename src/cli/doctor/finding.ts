/** Defines the result of one check of `dcache doctor`. */

export interface Finding {
  readonly check: string;
  /** `warning` means that it works, but not as well as it could. */
  readonly state: 'ok' | 'warning' | 'problem';
  readonly message: string;
  /** The command that fixes the finding, or instructions if no command does. Undefined if the check passed. */
  readonly fix: string | undefined;
}

export function ok(check: string, message: string): Finding {
  return { check, state: 'ok', message, fix: undefined };
}

export function warning(check: string, message: string, fix: string): Finding {
  return { check, state: 'warning', message, fix };
}

export function problem(check: string, message: string, fix: string): Finding {
  return { check, state: 'problem', message, fix };
}

/** The end of the message for a default layout in which no node runs. */
export const NO_CLUSTER = 'no cluster was started here, or it has stopped';

const MARKS = { ok: '✓', warning: '!', problem: '✗' } as const;

/** Formats findings for display: one line each, with the fix below it. */
export function formatFindings(findings: readonly Finding[]): string {
  const width = Math.max(...findings.map(({ check }) => check.length));
  const lines = findings.flatMap(({ check, state, message, fix }) => [
    `${MARKS[state]} ${check.padEnd(width)}  ${message}`,
    ...(fix === undefined ? [] : [`  ${' '.repeat(width)}  fix: ${fix}`]),
  ]);
  const problems = findings.filter(({ state }) => state === 'problem');
  const warnings = findings.filter(({ state }) => state === 'warning').length;
  const isReady = problems.length === 1 && problems[0]?.message.endsWith(NO_CLUSTER) === true;
  const verdict = isReady ? 'this machine is ready to start a cluster' : count(problems.length, 'problem');
  return `${lines.join('\n')}\n\n${verdict}, ${count(warnings, 'warning')}`;
}

function count(amount: number, what: string): string {
  return `${amount === 0 ? 'no' : amount} ${what}${amount === 1 ? '' : 's'}`;
}
