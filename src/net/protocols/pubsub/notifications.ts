/**
 * This module implements keyspace notifications: events on the keys for which this node is primary are published as in
 * Redis. One cluster-wide setting, in Redis flag letters, selects the events. It is stored in the Raft log with the
 * member list, so it outlives any node.
 */
import { concatBytes, fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { databaseOf, nameOf } from '../../../protocol/databases.js';
import type { KeyEvent } from '../../../protocol/requests.js';
import type { KeyWatch } from '../../../core/store/watch/key-watch.js';

/** The flags that `A` stands for, in the order in which Redis lists them. `d`, for modules, covers JSON. */
const DEFAULT_CLASSES = 'g$lshzxetd';
/** The supported flags. `m`, for key misses, is omitted because a read consults no watch table. */
export const EVENT_LETTERS = `A${DEFAULT_CLASSES}nKE`;

/**
 * How long to wait for a setting. A node that has not applied it by then is lagging, or another client has changed it
 * again.
 */
const SETTLING_MS = 5_000;

/** Returns the setting as CONFIG GET reports it, or undefined if it contains an unsupported letter. */
export function settingOf(letters: string): string | undefined {
  if (Array.from(letters).some((letter) => !EVENT_LETTERS.includes(letter))) return undefined;
  const expanded = letters.replace('A', DEFAULT_CLASSES);
  return Array.from(EVENT_LETTERS.slice(1))
    .filter((letter) => expanded.includes(letter))
    .join('')
    .replace(DEFAULT_CLASSES, 'A');
}

export function isEventChannel(channel: Uint8Array): boolean {
  return /^__key(?:space|event)@/.test(toLatin1(channel));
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

  /** The setting that this node has applied. */
  get setting(): string {
    return this.letters;
  }

  onSetting(letters: string): void {
    if (letters === this.letters) return;
    this.letters = letters;
    const classes = /[KE]/.test(letters) ? letters.replace('A', DEFAULT_CLASSES).replaceAll(/[KE]/g, '') : '';
    this.watch.listen(classes, (event) => this.onEvent(event));
    for (const check of this.awaited) check();
  }

  /** Resolves when this node has applied the setting, or after a timeout. */
  untilSetting(letters: string): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        clearTimeout(timer);
        this.awaited.delete(check);
        resolve();
      };
      const check = (): void => {
        if (this.letters === letters) finish();
      };
      const timer = setTimeout(finish, SETTLING_MS);
      this.awaited.add(check);
      check();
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
