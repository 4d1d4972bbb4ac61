/** Detects which other port of a node the operator specified instead of the client port. */
import { parseAddress } from '../base/address.js';
import { MAX_DEFAULT_NODES, defaultNode } from '../core/cluster/default-layout.js';

const KINDS = {
  controlListen: 'for other nodes',
  dataListen: 'for other nodes',
  httpListen: 'for HTTP',
  redisListen: 'for Redis clients',
  redisClusterListen: 'for Redis Cluster clients',
  sentinelListen: 'for Sentinel clients',
} as const;

/** Returns a hint if an address uses a non-client port of the default layout, and otherwise an empty string. */
export function portHint(addresses: readonly string[]): string {
  for (const address of addresses) {
    const port = parseAddress(address)?.port;
    for (let number = 1; number <= MAX_DEFAULT_NODES; number++) {
      const ports = defaultNode(number);
      for (const [kind, purpose] of Object.entries(KINDS)) {
        if (parseAddress(ports[kind as keyof typeof KINDS])?.port !== port) continue;
        return `. Port ${port} is ${purpose}; dcache commands use port ${parseAddress(ports.clientListen)?.port}`;
      }
    }
  }
  return '';
}
