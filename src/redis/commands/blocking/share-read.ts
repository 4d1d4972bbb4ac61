/** Decides which reads of blocked clients are equal. */
import { clientWork } from '../../../base/scheduling/scheduler.js';
import { SharedReads } from '../../../service/waiting/shared-reads.js';
import type { RedisClient, RedisNode } from '../../client/redis-client.js';

type Share<Result> = (client: RedisClient, words: readonly Buffer[], read: () => Promise<Result>) => Promise<Result>;

/** Returns a function that shares one kind of read among the clients with the same port, user, options and `words`. */
export function readSharing<Result>(): Share<Result> {
  const byPort = new WeakMap<RedisNode, SharedReads<Result>>();
  return async ({ node, requests, connection, authContext, protocol, isNoTouch }, words, read) => {
    // Another client's read is not ordered after this connection's earlier writes.
    await requests.runAsBarrier(() => Promise.resolve());
    // The read of a client with unread replies may wait for that client.
    if (authContext.mustWait || connection.buffered()[1] > 0) return read();
    const reads = byPort.get(node) ?? new SharedReads<Result>(clientWork);
    byPort.set(node, reads);
    const texts = words.map((word) => word.toString('latin1'));
    const name = JSON.stringify([authContext.isUnrestricted(), authContext.user?.name, protocol, isNoTouch, texts]);
    return reads.run(name, read);
  };
}
