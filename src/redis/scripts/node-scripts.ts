/** Holds a node's scripting state, shared by all its Redis clients. */
import type { KeyWatch } from '../../store/watch/key-watch.js';
import { COMMANDS } from '../commands/command-table.js';
import { PlainScripts } from './plain-scripts.js';
import type { ScriptLog } from './redis-library.js';
import { ScriptRunner } from './script-runner.js';
import { ScriptTexts } from './script-texts.js';

export class NodeScripts {
  readonly texts = new ScriptTexts();
  readonly plain = new PlainScripts(COMMANDS);
  readonly engine: ScriptRunner;
  /**
   * Fetches a script's source from the other nodes.
   * @param digest The SHA-1 in lower case.
   */
  findElsewhere: (digest: string) => Promise<Uint8Array | undefined> = () => Promise.resolve(undefined);

  constructor(log: ScriptLog, watch?: KeyWatch) {
    this.engine = new ScriptRunner(COMMANDS, log);
    this.engine.watch = watch;
  }
}
