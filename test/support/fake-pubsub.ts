/** Provides Pub/Sub and blocking waits for a fake node. A change of its key event setting takes effect immediately. */
import { NULL_LOGGER } from '../../src/base/log.js';
import { KeyWatch } from '../../src/core/store/watch/key-watch.js';
import { PubSub, type PubSubDeps } from '../../src/net/protocols/pubsub/pubsub.js';
import { PLAIN } from '../../src/net/security/dialer.js';
import { InternalErrors } from '../../src/service/containment/internal-errors.js';

export function newPubSub(topology: PubSubDeps['topology'], ownAddress = '', watch = new KeyWatch()): PubSub {
  const setKeyEvents = (letters: string): Promise<void> => Promise.resolve(pubSub.notifications.onSetting(letters));
  const pubSub = new PubSub({
    topology,
    ownAddress,
    watch,
    setKeyEvents,
    dialer: PLAIN,
    onInternalError: new InternalErrors().onRequestError,
    logger: NULL_LOGGER,
  });
  return pubSub;
}
