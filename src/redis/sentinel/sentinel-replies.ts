/**
 * Describes masters, replicas and Sentinels with the fields of Redis, in its order: Predis reads them by position. Every value is a string. The
 * fields about Redis' own ping protocol have no equivalent, and are 0.
 */
import type { DirectoryNode } from '../../core/cluster/discovery/directory.js';
import type { Master } from '../../core/cluster/discovery/discovery-view.js';
import type { Reply } from '../resp/replies.js';
import { FAILOVER_TIMEOUT_MS, hostAndPort, type Sentinel } from './sentinel.js';

type Fields = Readonly<Record<string, string | number>>;

export function describeMaster(sentinel: Sentinel, name: string, { node, epoch }: Master, replicas: number): Reply {
  return fieldMap({
    name,
    ...instanceFields(sentinel, node, 'master'),
    'info-refresh': 0,
    'role-reported': 'master',
    'role-reported-time': 0,
    'config-epoch': epoch,
    'num-slaves': replicas,
    'num-other-sentinels': sentinel.peers.length,
    quorum: sentinel.state.quorum.needed,
    'failover-timeout': FAILOVER_TIMEOUT_MS,
    'parallel-syncs': 1,
  });
}

export function describeReplica(sentinel: Sentinel, node: DirectoryNode, master: Master): Reply {
  const [masterHost, masterPort] = hostAndPort(master.node.redisAddress);
  return fieldMap({
    name: node.redisAddress,
    ...instanceFields(sentinel, node, 'slave'),
    'info-refresh': 0,
    'role-reported': 'slave',
    'role-reported-time': 0,
    'master-link-down-time': 0,
    'master-link-status': 'ok',
    'master-host': masterHost,
    'master-port': masterPort,
    'slave-priority': 100,
    'slave-repl-offset': 0,
    'replica-announced': 1,
  });
}

export function describePeer(sentinel: Sentinel, node: DirectoryNode): Reply {
  return fieldMap({
    name: node.runId,
    ...instanceFields(sentinel, node, 'sentinel'),
    'last-hello-message': 0,
    'voted-leader': '?',
    'voted-leader-epoch': 0,
  });
}

/** Returns the `Sentinel` section of `INFO`, which exporters and health checks read. */
export function sentinelInfo(sentinel: Sentinel): Fields {
  const { masters } = sentinel.state;
  const lines = masters.map((master, index): [string, string] => {
    const address = hostAndPort(master?.node.redisAddress ?? '').join(':');
    const status = `status=${master === undefined ? 'sdown' : 'ok'},address=${address}`;
    return [
      `master${index}`,
      `name=${sentinel.nameOf(index)},${status},slaves=0,sentinels=${sentinel.peers.length + 1}`,
    ];
  });
  return {
    sentinel_masters: masters.length,
    sentinel_tilt: 0,
    sentinel_tilt_since_seconds: -1,
    sentinel_running_scripts: 0,
    sentinel_scripts_queue_length: 0,
    sentinel_simulate_failure_flags: 0,
    ...Object.fromEntries(lines),
  };
}

function instanceFields(sentinel: Sentinel, node: DirectoryNode, role: 'master' | 'slave' | 'sentinel'): Fields {
  const [ip, port] = hostAndPort(role === 'sentinel' ? node.sentinelAddress : node.redisAddress);
  const isDisconnected = !node.isUp || sentinel.state.view.disconnected.includes(node.nodeId);
  const flags = [...(node.isUp ? [] : ['s_down']), role, ...(isDisconnected ? ['disconnected'] : [])];
  return {
    ip,
    port,
    runid: node.runId,
    flags: flags.join(','),
    'link-pending-commands': 0,
    'link-refcount': 1,
    'last-ping-sent': 0,
    'last-ok-ping-reply': 0,
    'last-ping-reply': 0,
    'down-after-milliseconds': sentinel.downAfterMs,
  };
}

function fieldMap(fields: Fields): Reply {
  return { type: 'map', entries: Object.entries(fields).map(([field, value]) => [field, String(value)]) };
}
