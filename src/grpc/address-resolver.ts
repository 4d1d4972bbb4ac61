/**
 * How grpc-js gets from an address, host:port, to what it connects to. Its own resolver begins a look-up for every channel and every attempt;
 * this one has names from host-names.ts. And it ends what grpc-js leaves behind: a connection that is still being made when its channel is closed
 * would keep a process alive for as long as the system tries to reach a machine that is off, two minutes and more.
 */
import { reasonOf } from '../base/errors.js';
import { experimental, Metadata, status } from '@grpc/grpc-js';
import { setMaxListeners } from 'node:events';
import { isIP } from 'node:net';
import { parseAddress } from '../base/address.js';
import { hostNames } from '../links/host-names.js';

const SCHEME = 'dcache';
/** A connection that stands takes its leave meanwhile. */
const LEAVE_MS = 200;

type Target = experimental.GrpcUri;

class AddressResolver implements experimental.Resolver {
  private readonly target: Target;
  private readonly listener: experimental.ResolverListener;
  /** Ends the sockets of this channel; undefined until it has asked, and when it is closed. */
  private sockets: AbortController | undefined;

  constructor(target: Target, listener: experimental.ResolverListener) {
    this.target = target;
    this.listener = listener;
  }

  static getDefaultAuthority(target: Target): string {
    return target.path;
  }

  /** Answers once: whoever cannot connect opens a new channel. */
  updateResolution(): void {
    if (this.sockets !== undefined) return;
    const sockets = (this.sockets = new AbortController());
    // Each attempt listens to it: after ten, Node would warn the program of a leak.
    setMaxListeners(0, sockets.signal);
    void this.answer(sockets);
  }

  destroy(): void {
    const { sockets } = this;
    this.sockets = undefined;
    // Whatever still connects keeps the process alive until then, and the timer does not.
    if (sockets !== undefined) setTimeout(() => sockets.abort(), LEAVE_MS).unref();
  }

  /** Never rejects. */
  private async answer(sockets: AbortController): Promise<void> {
    const endpoints = await this.endpoints(sockets.signal);
    if (this.sockets === sockets) this.listener(endpoints, {}, null, '');
  }

  private async endpoints(signal: AbortSignal): Promise<experimental.StatusOr<experimental.Endpoint[]>> {
    const { path } = this.target;
    const { host = '', port = 0 } = parseAddress(path) ?? {};
    try {
      const addresses = isIP(host) > 0 ? [{ address: host }] : await hostNames.resolve(host);
      // grpc-js hands these to net.connect as they are, which heeds the signal.
      const places = addresses.map(({ address }) => ({ host: address, port, signal }));
      return experimental.statusOrFromValue(places.map((place) => ({ addresses: [place] })));
    } catch (error) {
      const details = `${path} has no address: ${reasonOf(error)}`;
      return experimental.statusOrFromError({ code: status.UNAVAILABLE, details, metadata: new Metadata() });
    }
  }
}

experimental.registerResolver(SCHEME, AddressResolver);

/** What a channel to `address`, host:port, is to be opened with. */
export function targetOf(address: string): string {
  return `${SCHEME}:${address}`;
}
