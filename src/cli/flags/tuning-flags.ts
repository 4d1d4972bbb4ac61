/** Keeps the flags that tune protocols out of the short help. Parsing, completion and the manual still have them. */
import type { Command } from '@oclif/core';

export const TUNING_GROUP = 'TUNING';
export const HELP_ALL = '--help-all';

export function hideTuningFlags(commands: readonly Command.Loadable[]): void {
  for (const command of commands) {
    const tuning = Object.values(command.flags).filter(({ helpGroup }) => helpGroup === TUNING_GROUP);
    if (tuning.length === 0) continue;
    for (const flag of tuning) flag.hidden = true;
    command.description = `${command.description ?? ''}\n\n${HELP_ALL} also lists the tuning flags.`;
  }
}
