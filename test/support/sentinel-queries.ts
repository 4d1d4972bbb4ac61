/** Queries the Sentinel ports of real processes. */
import type { ProcessCluster } from './process-cluster.js';
import { type Decoded, lastReply } from './redis-replies.js';
import { RedisSocket } from './redis-socket.js';

/** Returns undefined if the node closes the connection instead of replying. */
export async function askSentinel(cluster: ProcessCluster, id: string, command: string): Promise<Decoded | undefined> {
  const socket = await RedisSocket.open(cluster.planOf(id).sentinel);
  const reply = await lastReply(socket, `SENTINEL ${command}`).catch(() => undefined);
  socket.close();
  return reply;
}

export async function masterAt(cluster: ProcessCluster, id: string, name: string): Promise<string | undefined> {
  const reply = await askSentinel(cluster, id, `GET-MASTER-ADDR-BY-NAME ${name}`);
  const address = Array.isArray(reply) ? reply.join(':') : '';
  return cluster.founders.find((node) => cluster.planOf(node).redis === address);
}

/** Waits until these nodes all name the same one among them. */
export function agreedMaster(cluster: ProcessCluster, ids: readonly string[]): Promise<string> {
  return cluster.until(`${ids.join(', ')} agree on a master`, async () => {
    const named = new Set(await Promise.all(ids.map((id) => masterAt(cluster, id, 'mymaster'))));
    return named.size === 1 && ids.find((id) => named.has(id));
  });
}
