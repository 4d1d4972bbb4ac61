/**
 * Confines the FUNCTION commands of an AOF to the libraries that the file has loaded. They were logged by a server that
 * had no others, but the cluster may have its own.
 */
import { decodeLibraries } from '../../redis/rdb/dump-functions.js';
import { DumpError } from '../../redis/rdb/dump-strings.js';
import type { ReplayCommand } from '../../redis/rdb/read-commands.js';
import { wordAt } from '../migrate/log-forms.js';

export class FileLibraries {
  private readonly names = new Set<string>();

  onLoaded(code: Buffer | string): void {
    const name = /^#!.*\bname=["']?(\w+)/i.exec(String(code))?.[1];
    if (name !== undefined) this.names.add(name);
  }

  /** Returns the commands to replay in place of this one. */
  confine(command: ReplayCommand): readonly ReplayCommand[] {
    const { args } = command;
    if (wordAt(args, 0) !== 'function') return [command];
    const subcommand = wordAt(args, 1);
    if (subcommand === 'flush') return this.flush(command);
    if (subcommand === 'restore') return this.restore(command);
    if (subcommand === 'load') this.onLoaded(args.at(-1) ?? '');
    if (subcommand === 'delete') this.names.delete(String(args[2]));
    return [command];
  }

  private flush(command: ReplayCommand): readonly ReplayCommand[] {
    const deletes = [...this.names].map((name) => inPlaceOf(command, 'DELETE', name));
    this.names.clear();
    return deletes;
  }

  private restore(command: ReplayCommand): readonly ReplayCommand[] {
    const [, , payload = Buffer.of()] = command.args;
    const deletes = wordAt(command.args, 3) === 'flush' ? this.flush(command) : [];
    try {
      for (const code of decodeLibraries(payload)) this.onLoaded(code);
    } catch (error) {
      // The cluster refuses the payload too, and that is reported.
      if (!(error instanceof DumpError)) throw error;
    }
    return [...deletes, inPlaceOf(command, 'RESTORE', payload, 'REPLACE')];
  }
}

function inPlaceOf(command: ReplayCommand, ...words: readonly (Buffer | string)[]): ReplayCommand {
  return { ...command, args: ['FUNCTION', ...words].map((word) => Buffer.from(word)) };
}
