/**
 * Decides whether the writes of a request may use the memory reserve, which keeps consumers working at the memory limit. The rules are
 * those by which Redis lets a command pass `maxmemory`: the command lacks the `denyoom` flag, or it belongs to a script whose first write
 * lacks it, or to a script that declares `allow-oom`. Unlike in Redis, the moves between lists may use it too.
 */
import { type Command, word } from '../definition/command.js';

/** Called for each write command of one script or list of commands. */
export type OnWrite = (command: Command, words: readonly Buffer[]) => void;

/** These are the pops of a reliable queue, which could not be drained without them. */
const LIST_MOVES: ReadonlySet<string> = new Set(['lmove', 'blmove', 'rpoplpush', 'brpoplpush']);

export class MemoryClaim {
  /** False once any script or command of the request is one that Redis refuses at the limit. */
  mayUseReserve = true;

  forList(): OnWrite {
    return (command, words) => {
      if (deniesOom(command, words)) this.mayUseReserve = false;
    };
  }

  /** @param flags The shebang's flags, or undefined if the script has no shebang. */
  forScript(flags: readonly string[] | undefined): OnWrite {
    let hasWritten = false;
    return (command, words) => {
      if (hasWritten) return;
      hasWritten = true;
      if (flags === undefined ? deniesOom(command, words) : !flags.includes('allow-oom')) this.mayUseReserve = false;
    };
  }
}

/** @param words The command's name and arguments. */
function deniesOom({ name, flags }: Command, words: readonly Buffer[]): boolean {
  // Redis flags the subcommands of XGROUP one by one.
  if (name === 'xgroup') return word(words, 1).startsWith('create');
  return flags.includes('denyoom') && !LIST_MOVES.has(name);
}
