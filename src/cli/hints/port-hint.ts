/** Which port of a node somebody has named instead of the one for clients. */
import { parseAddress } from '../../base/address.js';
import { MAX_DEFAULT_NODES, defaultNode } from '../../cluster/default-layout.js';

const KINDS = {
  controlListen: 'for other nodes',
  dataListen: 'for other nodes',
  httpListen: 'for HTTP',
  redisListen: 'for Redis clients',
  redisClusterListen: 'for Redis Cluster clients',
  sentinelListen: 'for Sentinel clients',
} as const;

/** Of the default layout; empty where none of its other ports is named. */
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
