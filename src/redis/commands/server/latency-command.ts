/** Implements LATENCY from the command statistics of the port and the slow log of the node. */
import type { SlowRequest } from '../../../service/reports/activity/slow-requests.js';
import type { RedisClient } from '../../client/redis-client.js';
import { arg, type Command, CommandError, NO_KEYS, word } from '../../definition/command.js';
import type { Reply } from '../../resp/replies.js';

function latency({ stats, node }: RedisClient, args: readonly Buffer[]): Reply {
  switch (word(args, 0)) {
    case 'histogram': {
      const names = args.slice(1).map((_, i) => word(args, i + 1));
      const rows = stats.histograms().filter(([name]) => names.length === 0 || names.includes(name));
      return { type: 'map', entries: rows.map(([name, counts]) => [name, histogramOf(counts)]) };
    }
    case 'doctor':
      return { type: 'text', text: diagnosisOf(node.service.activity.slowRequests.all) };
    // These are the replies of a Redis whose latency monitor is off, which is its default.
    case 'latest':
    case 'history':
      return [];
    case 'reset':
      return 0;
    default:
      throw new CommandError(`ERR unknown subcommand '${arg(args, 0).toString()}'. Try LATENCY HELP.`);
  }
}

/** Returns cumulative counts by powers of two microseconds, each of which spans two buckets. */
function histogramOf(counts: readonly number[]): Reply {
  const entries: [Reply, Reply][] = [];
  let calls = 0;
  for (let bucket = 0; bucket < counts.length; bucket += 2) {
    const count = (counts[bucket] ?? 0) + (counts[bucket + 1] ?? 0);
    if (count > 0) entries.push([2 ** (bucket / 2 + 1), (calls += count)]);
  }
  return {
    type: 'map',
    entries: [
      ['calls', calls],
      ['histogram_usec', { type: 'map', entries }],
    ],
  };
}

function diagnosisOf(slow: readonly SlowRequest[]): string {
  if (slow.length === 0) return 'The slow log of this node shows no latency spikes.\n';
  const slowest = slow.toSorted((a, b) => b.ms - a.ms);
  const lines = [...new Set(slowest.map(({ type }) => type))].map((name) => {
    const own = slowest.filter(({ type }) => type === name);
    return `${name}: ${own.length} slow, at worst ${own[0]?.ms.toFixed(1)} ms from ${own[0]?.from}\n`;
  });
  return `The slow log of this node shows these latency spikes:\n${lines.join('')}SLOWLOG GET names their keys, and dcache top shows all nodes.\n`;
}

export const LATENCY_COMMAND: Command = {
  name: 'latency',
  arity: -2,
  flags: ['admin', 'loading', 'stale'],
  keys: NO_KEYS,
  group: 'server',
  since: '2.8.13',
  usage: 'HISTOGRAM [command [command ...]] | DOCTOR | LATEST | HISTORY event | RESET [event [event ...]]',
  summary:
    "Reports each command's latency distribution at this port, or summarizes the slow log. No events are recorded",
  run: latency,
};
