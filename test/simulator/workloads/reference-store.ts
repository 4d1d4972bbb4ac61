/**
 * Executes Redis commands on the Map store. It shares the commands' handlers with a node, which other tests compare with
 * a real Redis, and none of its storage, routing or replication.
 */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { KvStore } from '../../../src/core/store/store.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { decodeReplies, encodeCommands } from '../../../src/redis/program/program.js';
import { withoutReports } from '../../../src/redis/requests/program-request.js';
import { type KeyRequest, replacement } from '../../../src/protocol/requests.js';
import type { ScriptRunner } from '../../../src/redis/scripts/script-runner.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { MapStore } from '../../oracle/map-store.js';
import type { Words } from '../../redis-clients/differential/workload.js';
import { newestStore } from '../../support/newest-formats.js';
import { asInProduction } from '../thresholds.js';

/** Time stands still here. */
const NOW_MS = Date.UTC(2026, 0, 1);

/** A node would run the command as a staged batch, which the reference cannot. */
export const TOO_LARGE = '-TOOLARGE\r\n';

export class ReferenceStore {
  private readonly store: KvStore;
  private readonly engine: ScriptRunner;

  /** @param needsSegments Takes a segment store instead. */
  constructor(needsSegments: boolean) {
    this.store = needsSegments ? newestStore() : new MapStore();
    this.engine = new NodeScripts(NULL_LOGGER, new KeyWatch()).engine;
  }

  /** Returns the reply in Latin-1, or TOO_LARGE. */
  run([name = '', ...args]: Words, keys: Iterable<string>): string {
    const { store, engine } = this;
    const command = [name.toLowerCase(), ...args].map(fromLatin1);
    const requests = [...keys].map((key) => ({ type: 'get', key: fromLatin1(key) }) as const);
    store.advanceTime(NOW_MS);
    engine.begin((read) => store.read(read, NOW_MS), NOW_MS, true);
    const program = encodeCommands({ watched: [], commands: [command], protocol: 2 });
    const { encodedReply } = asInProduction(() => engine.run({ program, readsOnly: false }, requests));
    const replies = decodeReplies(withoutReports(encodedReply));
    if (replies === 'tooLarge') return TOO_LARGE;
    store.apply({
      type: 'transaction',
      key: fromLatin1('any'),
      unchanged: [],
      requests: asInProduction(() => engine.changes()).map((change) => this.withoutSplice(change)),
    });
    assert(typeof replies === 'object' && !('refused' in replies), `the reference executes ${name}`);
    return replies.map(toLatin1).join('');
  }

  /** Writes a changed document whole, so that the reference does not share the faults of splices. */
  private withoutSplice(change: KeyRequest): KeyRequest {
    if (change.type !== 'overwrite') return change;
    const { key } = change;
    const reply = this.engine['overlay'].execute({ type: 'get', key, as: 'json' });
    return reply.type === 'get' && reply.value !== null
      ? replacement(key, reply.value, { type: 'keep' }, 'json')
      : change;
  }
}
