/** An application that configures, embeds and disposes. Lines that must not compile give the reason after `refused`. */
import { createCache } from 'cache-manager';
import { DcacheClient, jsonCodec, startNode } from 'dcache';
import { KeyvDcache } from 'dcache/keyv';
import { Keyv, type KeyvStoreAdapter } from 'keyv';

interface User {
  name: string;
}

export async function disposed(): Promise<string | undefined> {
  await using client = new DcacheClient({ endpoints: undefined });
  return await client.get('fruit');
}

export const embedded = () => startNode({ mode: 'raft', nodes: 1 });

export const stores: KeyvStoreAdapter[] = [
  new KeyvDcache('dcache://localhost'),
  new KeyvDcache({ url: process.env.CACHE_URL }),
  new KeyvDcache(new DcacheClient()),
  new KeyvDcache(new DcacheClient({ codec: jsonCodec })),
];
export const cache = createCache({ stores: [new Keyv(new KeyvDcache())] });

export const withoutCodec = new DcacheClient<User>(); // refused: Expected 1 arguments
