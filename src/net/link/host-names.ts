/**
 * This module resolves host names for every connection that a thread makes. An unresponsive name server blocks a
 * lookup, and one of Node's few lookup threads, for ten seconds or more, and every reconnect attempt would start
 * another. There is therefore one lookup per name at a time, and the last result is used until a new one arrives.
 * Whatever listens at a stale address still has to identify itself.
 */
import { lookup, type LookupAddress } from 'node:dns';
import { Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { isIP, type LookupFunction } from 'node:net';
import { detach, rethrow } from '../../base/scheduling/detach.js';

/** How long a lookup is awaited when there is a cached result or another way to resolve the name. */
const MAX_WAIT_MS = 200;
/** The maximum number of cached names. Beyond it, the earliest requested ones are evicted. */
const MAX_NAMES = 1_000;

export type LookUp = (host: string) => Promise<readonly LookupAddress[]>;

interface CachedHost {
  last: readonly LookupAddress[] | undefined;
  inProgress: Promise<readonly LookupAddress[]> | undefined;
}

export class HostNames {
  private readonly names = new Map<string, CachedHost>();
  private readonly lookUp: LookUp;
  private readonly maxWaitMs: number;

  constructor(lookUp: LookUp = systemLookUp, maxWaitMs = MAX_WAIT_MS) {
    this.lookUp = lookUp;
    this.maxWaitMs = maxWaitMs;
  }

  /** Resolves with at least one address. Rejects with the lookup's error if the name has never been resolved. */
  async resolve(host: string): Promise<readonly LookupAddress[]> {
    const known = this.cacheEntryOf(host);
    const answer = (known.inProgress ??= this.ask(host, known));
    const { last } = known;
    if (last === undefined) return answer;
    let timer: NodeJS.Timeout | undefined;
    const deadline = new Promise<typeof last>((resolve) => {
      timer = setTimeout(() => resolve(last), this.maxWaitMs);
    });
    try {
      return await Promise.race([answer, deadline]);
    } catch {
      return last;
    } finally {
      clearTimeout(timer);
    }
  }

  private async ask(host: string, known: CachedHost): Promise<readonly LookupAddress[]> {
    try {
      known.last = await this.lookUp(host);
      return known.last;
    } finally {
      known.inProgress = undefined;
    }
  }

  private cacheEntryOf(host: string): CachedHost {
    let known = this.names.get(host);
    if (known === undefined) {
      known = { last: undefined, inProgress: undefined };
      this.names.set(host, known);
      const [oldest] = this.names.keys();
      if (this.names.size > MAX_NAMES && oldest !== undefined) this.names.delete(oldest);
    }
    return known;
  }
}

export const hostNames = new HostNames();

/** The lookup function for Node's sockets (`net.connect`). */
export const lookupHost: LookupFunction = (host, options, callback) => {
  detach(
    hostNames.resolve(host).then(
      (addresses) => {
        const [first] = addresses;
        if (options.all === true) callback(null, [...addresses]);
        else callback(null, first?.address ?? '', first?.family);
      },
      (error: NodeJS.ErrnoException) => callback(error, ''),
    ),
    rethrow,
  );
};

/**
 * Resolves a name with the system resolver. That needs a thread, and all threads may be blocked on unresolvable names
 * (an application that uses the library has two for this). After a moment, /etc/hosts and the name servers are
 * therefore queried without a thread. Their results are used, and their failures are ignored.
 */
function systemLookUp(host: string): Promise<readonly LookupAddress[]> {
  const resolver = new Resolver({ timeout: 2_000, tries: 2 });
  let timer: NodeJS.Timeout | undefined;
  const answer = new Promise<readonly LookupAddress[]>((resolve, reject) => {
    lookup(host, { all: true }, (error, addresses) => {
      if (error === null && addresses.length > 0) resolve(addresses);
      else reject(error ?? new Error(`${host} has no address`));
    });
    timer = setTimeout(() => {
      const listed = addressesIn(hostsFile(), host);
      if (listed.length > 0) resolve(listed);
      else
        for (const family of [4, 6] as const)
          detach(
            queryDns(resolver, host, family).then(resolve, () => undefined),
            rethrow,
          );
    }, MAX_WAIT_MS);
  });
  return answer.finally(() => {
    clearTimeout(timer);
    resolver.cancel();
  });
}

async function queryDns(resolver: Resolver, host: string, family: 4 | 6): Promise<readonly LookupAddress[]> {
  const addresses = await (family === 4 ? resolver.resolve4(host) : resolver.resolve6(host));
  return addresses.map((address) => ({ address, family }));
}

function hostsFile(): string {
  try {
    return readFileSync('/etc/hosts', 'utf8');
  } catch {
    return ''; // The name is not local, or does not resolve.
  }
}

/** Returns the addresses that a file in hosts(5) format lists for a name. */
export function addressesIn(hosts: string, host: string): readonly LookupAddress[] {
  return hosts.split('\n').flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().toLowerCase().split(/\s+/);
    const family = isIP(address);
    return family > 0 && names.includes(host.toLowerCase()) ? [{ address, family }] : [];
  });
}
