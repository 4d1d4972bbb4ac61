/** Holds a node's scripting state, shared by all its Redis clients. */
import type { ScriptKind } from '../../core/store/scripts.js';
import type { KeyWatch } from '../../core/store/watch/key-watch.js';
import { COMMANDS } from '../commands/command-table.js';
import { TYPE_PROBE } from '../commands/keys/key-commands.js';
import { COUNT_ALL, IN_DATABASE_COMMAND } from '../commands/keys/keyspace-commands.js';
import { SWAP_KEYS } from '../commands/keys/swap-keys.js';
import { DESCRIBE_VALUES } from '../exec/describe-values.js';
import { NO_TOUCH } from '../exec/untouched-read.js';
import { ScriptTexts } from '../program/script-texts.js';
import { PlainScripts } from '../scripts/plain-scripts.js';
import type { ScriptLog } from '../scripts/redis-library.js';
import { ScriptRunner } from '../scripts/script-runner.js';

/** The commands of clients, and those that only nodes send to each other. */
const ALL_COMMANDS = new Map([
  ...COMMANDS,
  ...[NO_TOUCH, COUNT_ALL, IN_DATABASE_COMMAND, SWAP_KEYS, TYPE_PROBE, DESCRIBE_VALUES].map(
    (command) => [command.name, command] as const,
  ),
]);

export class NodeScripts {
  readonly texts = new ScriptTexts();
  readonly plain = new PlainScripts(COMMANDS);
  readonly engine: ScriptRunner;
  /**
   * Fetches a script's source from the other nodes.
   * @param digest The SHA-1 in lower case.
   */
  findRemote: (digest: string) => Promise<Uint8Array | undefined> = () => Promise.resolve(undefined);
  /** Stops the scripts that run on the other nodes, and resolves with whether there were any. */
  killRemote: (kind: ScriptKind) => Promise<boolean> = () => Promise.resolve(false);

  constructor(log: ScriptLog, watch?: KeyWatch) {
    this.engine = new ScriptRunner(ALL_COMMANDS, log);
    this.engine.watch = watch;
  }
}
