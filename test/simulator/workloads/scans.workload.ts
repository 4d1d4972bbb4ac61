/**
 * Scans and counts keys while others come and go. A full scan must return every key that has existed throughout, with
 * its value, and no key whose delete was acknowledged before it began.
 */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { outcomeOf } from '../redis/redis-client.js';
import { drawLength, textOf } from './values.js';
import type { Workload } from './workload.js';

const PREFIX = 'scanned ';
const MAX_KEYS = 40;

export const SCANS: Workload = {
  name: 'scans',
  cannotBear: [],
  covers: ['request scan', 'request count'],
  start(run) {
    const { prng, world, fail } = run;
    const wasDisturbed = world.disturbances.fromNow();
    const [writer, scanner, storeClient] = [run.redisClient(), run.redisClient(), run.storeClient()];
    const [present, deleted] = [new Map<string, string>(), new Set<string>()];
    let count = 0;

    /** These return the keys with their values, if they get any, or undefined if a page has failed. */
    const scanAtPort = async (): Promise<ReadonlyMap<string, string | undefined> | undefined> => {
      const found = new Map<string, undefined>();
      const limit = prng.pick(['20', '1000']);
      for (let cursor = ''; cursor !== '0';) {
        const reply = await scanner.ask('SCAN', cursor || '0', 'MATCH', `${PREFIX}*`, 'COUNT', limit);
        if (outcomeOf(reply) !== 'done') return undefined;
        const [next, ...keys] = scalarsOf(decodeReply(reply)).map(String);
        for (const key of keys) found.set(key, undefined);
        cursor = next ?? '0';
      }
      return found;
    };
    const scanStore = async (): Promise<ReadonlyMap<string, string> | undefined> => {
      const found = new Map<string, string>();
      const limit = prng.pick([5, 1_000]);
      let cursor: Uint8Array = EMPTY_BYTES;
      do {
        const page = await storeClient.send(
          { type: 'scan', prefix: fromLatin1(PREFIX), cursor, limit, withValues: true },
          3,
        );
        if (page instanceof DcacheError || page.type !== 'scan') return undefined;
        for (const { key, value } of page.entries) found.set(toLatin1(key), toLatin1(value ?? EMPTY_BYTES));
        cursor = page.cursor;
      } while (cursor.length > 0);
      return found;
    };
    const scanAndCount = async (): Promise<boolean> => {
      const [before, gone] = [[...present.keys()], [...deleted]];
      const found = await (prng.chance(1, 2) ? scanAtPort() : scanStore());
      const size = decodeReply(await scanner.ask('DBSIZE'));
      const stable = before.filter((key) => present.has(key) && !wasDisturbed(key));
      if (typeof size === 'number' && size < stable.length)
        fail('DBSIZE counts every key', `${size} of ${stable.length}`);
      for (const key of found === undefined ? [] : stable)
        if (!found?.has(key) || (found.get(key) ?? present.get(key)) !== present.get(key))
          fail('a scan returns every key that stays', key);
      for (const key of gone)
        if (found?.has(key) === true && !wasDisturbed(key)) fail('a scan returns no deleted key', key);
      return found !== undefined;
    };

    run.loop(async () => {
      if (present.size >= MAX_KEYS || (present.size > 0 && prng.chance(1, 4))) {
        const key = prng.pick([...present.keys()]);
        present.delete(key);
        if (outcomeOf(await writer.ask('DEL', key)) === 'done') deleted.add(key);
        return;
      }
      const key = `${PREFIX}${count++}.`;
      const value = textOf(key, prng.chance(1, 4) ? drawLength(world, prng) : 0);
      if (outcomeOf(await writer.ask('SET', key, value)) === 'done') present.set(key, value);
    }, 2 * run.thinkMs);
    run.loop(scanAndCount, 400);
    return async () => {
      await run.until('a scan does not finish', scanAndCount);
      await run.insist(
        writer,
        Array.from({ length: count }, (_, i) => ['DEL', `${PREFIX}${i}.`]),
      );
    };
  },
};
