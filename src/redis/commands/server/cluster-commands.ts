/**
 * Implements CLUSTER for Redis Cluster clients, on their dedicated port. On the standalone port the whole cluster looks
 * like one server.
 */
import { slotOf, SLOT_COUNT } from '../../../base/slots.js';
import type { RedisClient } from '../../client/redis-client.js';
import { ownerOf, slotRanges, type SlotOwner, type SlotOwners, type SlotRange } from '../../client/slot-owners.js';
import { arg, CommandError, integer, NO_KEYS, word, type Command } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';

const ROLE = 'master';

function slots(owners: SlotOwners): Reply {
  return slotRanges(owners).map(({ first, last, owner: { id, host, port } }) => [first, last, [host, port, id]]);
}

/** Returns each owner once, including the replying node, with its slot ranges. */
function nodesOf(owners: SlotOwners): readonly (readonly [SlotOwner, readonly SlotRange[]])[] {
  const byId = new Map<string, SlotOwner>([owners.self, ...owners.byPartition].map((owner) => [owner.id, owner]));
  const runs = slotRanges(owners);
  return [...byId.values()].map((owner) => [owner, runs.filter((run) => run.owner.id === owner.id)]);
}

function shards(owners: SlotOwners): Reply {
  return nodesOf(owners).map(([{ id, host, port }, runs]): Reply => {
    const node: Reply = {
      type: 'map',
      entries: [
        ['id', id],
        ['port', port],
        ['ip', host],
        ['endpoint', host],
        ['role', ROLE],
        ['replication-offset', 0],
        ['health', 'online'],
      ],
    };
    const entries: (readonly [Reply, Reply])[] = [
      ['slots', runs.flatMap(({ first, last }) => [first, last])],
      ['nodes', [node]],
    ];
    return { type: 'map', entries };
  });
}

function nodes(owners: SlotOwners): Reply {
  const lines = nodesOf(owners).map(([{ id, host, port }, runs]) => {
    const flags = id === owners.self.id ? `myself,${ROLE}` : ROLE;
    const ranges = runs.map(({ first, last }) => (first === last ? ` ${first}` : ` ${first}-${last}`));
    return `${id} ${host}:${port}@${port} ${flags} - 0 0 ${owners.epoch} connected${ranges.join('')}\n`;
  });
  return { type: 'text', text: lines.join('') };
}

function info(client: RedisClient, owners: SlotOwners): Reply {
  const { size } = new Set(owners.byPartition.map(({ id }) => id));
  const fields = {
    cluster_enabled: 1,
    cluster_state: client.node.service.notServing === undefined ? 'ok' : 'fail',
    cluster_slots_assigned: SLOT_COUNT,
    cluster_slots_ok: SLOT_COUNT,
    cluster_slots_pfail: 0,
    cluster_slots_fail: 0,
    cluster_known_nodes: nodesOf(owners).length,
    cluster_size: size,
    cluster_current_epoch: owners.epoch,
    cluster_my_epoch: owners.epoch,
  };
  const lines = Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`);
  return { type: 'text', text: lines.join('') };
}

/** Counts keys only in slots that this node owns, as Redis does. It scans the keys one by one. */
async function countKeysInSlot(client: RedisClient, owners: SlotOwners, bytes: Buffer): Promise<Reply> {
  const slot = integer(bytes);
  if (slot < 0 || slot >= SLOT_COUNT) throw new CommandError('ERR Invalid slot');
  if (ownerOf(owners, slot).id !== owners.self.id) return 0;
  let count = 0;
  for await (const key of client.keys(0)) if (slotOf(key) === slot) count++;
  return count;
}

const ARITY: ReadonlyMap<string, number> = new Map([
  ['slots', 1],
  ['shards', 1],
  ['nodes', 1],
  ['info', 1],
  ['myid', 1],
  ['links', 1],
  ['keyslot', 2],
  ['countkeysinslot', 2],
]);

function cluster(client: RedisClient, args: readonly Buffer[]): Reply | Promise<Reply> {
  const { owners } = client.node;
  if (owners === undefined) throw new CommandError('ERR This instance has cluster support disabled');
  const subcommand = word(args, 0);
  if (args.length !== (ARITY.get(subcommand) ?? args.length)) {
    throw new CommandError(`ERR wrong number of arguments for 'cluster|${subcommand}' command`);
  }
  const { isolation } = client.node.service;
  // Clients then ask another node, instead of adopting a map that this one cannot update.
  if (isolation?.isMapStale === true && (subcommand === 'slots' || subcommand === 'shards'))
    throw new CommandError(`CLUSTERDOWN ${isolation.reason}`);
  // The client may scan for these slots here, whichever node takes them over.
  if (subcommand === 'slots' || subcommand === 'shards' || subcommand === 'nodes')
    owners.history?.note(owners.orphanedSlots ?? [], performance.now());
  switch (subcommand) {
    case 'slots':
      return slots(owners);
    case 'shards':
      return shards(owners);
    case 'nodes':
      return nodes(owners);
    case 'info':
      return info(client, owners);
    case 'myid':
      return owners.self.id;
    case 'links':
      // The reply lists the connections of Redis's cluster bus, which dcache does not have.
      return [];
    case 'keyslot':
      return slotOf(arg(args, 1));
    case 'countkeysinslot':
      return countKeysInSlot(client, owners, arg(args, 1));
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try CLUSTER HELP.`);
  }
}

export const CLUSTER_COMMANDS: readonly Command[] = [
  {
    name: 'cluster',
    arity: -2,
    flags: ['loading', 'stale'],
    keys: NO_KEYS,
    group: 'cluster',
    since: '3.0.0',
    usage: 'SLOTS | SHARDS | NODES | INFO | MYID | LINKS | KEYSLOT key | COUNTKEYSINSLOT slot',
    summary: 'Returns the slot map; only on the Redis Cluster port',
    run: cluster,
  },
];
