/**
 * Resolves host:port addresses for grpc-js. Its built-in resolver starts a lookup for every channel and every attempt,
 * whereas this one gets names from host-names.ts. It also destroys sockets that grpc-js leaks: one that is still
 * connecting when its channel closes would keep the process alive while the system tries to reach a powered-off
 * machine, for two minutes or more.
 */
import { reasonOf } from '../../base/errors.js';
import { experimental, Metadata, status } from '@grpc/grpc-js';
import { setMaxListeners } from 'node:events';
import { isIP } from 'node:net';
import { parseAddress } from '../../base/address.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { hostNames } from '../link/host-names.js';

const SCHEME = 'dcache';
/** The time that an established connection gets to close gracefully. */
const CLOSE_GRACE_MS = 200;

type Target = experimental.GrpcUri;

class AddressResolver implements experimental.Resolver {
  private readonly target: Target;
  private readonly listener: experimental.ResolverListener;
  /** Destroys the sockets of this channel. Undefined before the first resolution and after the channel is closed. */
  private sockets: AbortController | undefined;

  constructor(target: Target, listener: experimental.ResolverListener) {
    this.target = target;
    this.listener = listener;
  }

  static getDefaultAuthority(target: Target): string {
    return target.path;
  }

  /** Resolves only once. A caller that cannot connect opens a new channel. */
  updateResolution(): void {
    if (this.sockets !== undefined) return;
    const sockets = (this.sockets = new AbortController());
    // Each attempt adds a listener, and Node would warn of a leak after ten.
    setMaxListeners(0, sockets.signal);
    detach(this.answer(sockets), rethrow);
  }

  destroy(): void {
    const { sockets } = this;
    this.sockets = undefined;
    // A pending connection keeps the process alive until then, but the timer does not.
    if (sockets !== undefined) setTimeout(() => sockets.abort(), CLOSE_GRACE_MS).unref();
  }

  /** Passes the resolved endpoints to the listener. Never rejects. */
  private async answer(sockets: AbortController): Promise<void> {
    const endpoints = await this.endpoints(sockets.signal);
    if (this.sockets === sockets) this.listener(endpoints, {}, null, '');
  }

  private async endpoints(signal: AbortSignal): Promise<experimental.StatusOr<experimental.Endpoint[]>> {
    const { path } = this.target;
    const { host = '', port = 0 } = parseAddress(path) ?? {};
    try {
      const addresses = isIP(host) > 0 ? [{ address: host }] : await hostNames.resolve(host);
      // grpc-js passes these to `net.connect`, which honours the signal.
      const targets = addresses.map(({ address }) => ({ host: address, port, signal }));
      return experimental.statusOrFromValue(targets.map((address) => ({ addresses: [address] })));
    } catch (error) {
      const details = `${path} has no address: ${reasonOf(error)}`;
      return experimental.statusOrFromError({ code: status.UNAVAILABLE, details, metadata: new Metadata() });
    }
  }
}

experimental.registerResolver(SCHEME, AddressResolver);

/** Returns the target with which to open a channel to `address` (host:port). */
export function targetOf(address: string): string {
  return `${SCHEME}:${address}`;
}
