/** Records the versions of the keys that a command has read away from their owners, and checks that they are still current. */
import { toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import { isStorableKey } from '../../protocol/request-checks.js';
import type { SeenKey } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import { forEachKey } from '../requests/multi-key.js';

/** Stands for the version of a key that changed between two reads. No key has it. */
const INCONSISTENT = -1;

export class ReadVersions {
  private readonly versions = new LargeMap<number>();
  private readonly keys: Uint8Array[] = [];

  /** @param version 0 for a missing key. */
  onRead(key: Uint8Array, version: number): void {
    if (!isStorableKey(key)) return;
    const name = toLatin1(key);
    const earlier = this.versions.get(name);
    if (earlier === undefined) {
      this.versions.set(name, version);
      this.keys.push(key);
    } else if (earlier !== version) this.versions.set(name, INCONSISTENT);
  }

  /** Returns the current state of the checked keys, or undefined if a value has changed since it was first read. */
  async tryValidate(ask: Ask, isChecked: (key: Uint8Array) => boolean): Promise<readonly SeenKey[] | undefined> {
    const current = await forEachKey(this.keys.filter(isChecked), async (key): Promise<SeenKey | undefined> => {
      const answer = await ask({ type: 'inspect', key });
      if (answer.type !== 'inspect' || answer.version !== this.versions.get(toLatin1(key))) return undefined;
      return { key, version: answer.version, expiresAtMs: answer.expiresAtMs };
    });
    return current.every((seen) => seen !== undefined) ? current : undefined;
  }
}
