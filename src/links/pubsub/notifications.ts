/**
 * Keyspace notifications: what happens to the keys that this node leads is published as Redis does it. Which events are is one setting of
 * the whole cluster, in Redis' letters; it stands in the Raft log beside the list of nodes, so it outlives any node.
 */
import { concatBytes, fromLatin1 } from '../../base/bytes.js';
import { databaseOf, nameOf } from '../../store/databases.js';
import type { KeyEvent } from '../../store/requests.js';
import type { KeyWatch } from '../../store/watch/key-watch.js';

/** What `A` stands for, in the order in which Redis names them. `d` is for modules, of which there are none. */
const USUAL = 'g$lshzxetd';
/** `m`, for reads that miss, is left out: a read looks at no table. */
export const EVENT_LETTERS = `A${USUAL}nKE`;

/** A node that has not applied a setting by then is behind, or somebody else has changed it again. */
const SETTLING_MS = 5_000;

/** As CONFIG GET tells it; undefined if it has a letter that means nothing here. */
export function settingOf(letters: string): string | undefined {
  if (Array.from(letters).some((letter) => !EVENT_LETTERS.includes(letter))) return undefined;
  const meant = letters.replace('A', USUAL);
  return Array.from(EVENT_LETTERS.slice(1))
    .filter((letter) => meant.includes(letter))
    .join('')
    .replace(USUAL, 'A');
}

export class Notifications {
  private readonly watch: KeyWatch;
  private readonly publish: (channel: Uint8Array, data: Uint8Array) => void;
  private readonly awaited = new Set<() => void>();
  private letters = '';

  constructor(watch: KeyWatch, publish: (channel: Uint8Array, data: Uint8Array) => void) {
    this.watch = watch;
    this.publish = publish;
  }

  /** As this node has applied it. */
  get setting(): string {
    return this.letters;
  }

  onSetting(letters: string): void {
    if (letters === this.letters) return;
    this.letters = letters;
    const classes = /[KE]/.test(letters) ? letters.replace('A', USUAL).replaceAll(/[KE]/g, '') : '';
    this.watch.listen(classes, (event) => this.onEvent(event));
    for (const look of this.awaited) look();
  }

  /** Resolves when this node goes by that setting, or will not soon. */
  untilSetting(letters: string): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        this.awaited.delete(look);
        resolve();
      };
      const look = (): void => {
        if (this.letters === letters) finish();
      };
      const timer = setTimeout(finish, SETTLING_MS);
      this.awaited.add(look);
      look();
    });
  }

  private onEvent({ name, key }: KeyEvent): void {
    const [database, keyName] = [databaseOf(key), nameOf(key)];
    if (this.letters.includes('K')) {
      this.publish(concatBytes([fromLatin1(`__keyspace@${database}__:`), keyName]), fromLatin1(name));
    }
    if (this.letters.includes('E')) this.publish(fromLatin1(`__keyevent@${database}__:${name}`), keyName);
  }
}
