/**
 * Implements the CLIENT subcommands for client-side caching: TRACKING, CACHING, TRACKINGINFO and GETREDIR. Their
 * arguments are those after the subcommand.
 */
import { fromLatin1 } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { retainedLimitError } from '../client/connection-memory.js';
import type { RedisClient } from '../client/redis-client.js';
import { arg, CommandError, integer, syntaxError, word } from '../definition/command.js';
import { OK, type Reply } from '../resp/replies.js';
import { Tracking, type TrackingOptions } from './tracking.js';

/** The memory of a prefix without its text, which this node and the primaries keep. */
const PREFIX_BYTES = 128;

/** @param args The arguments after ON. */
export async function enableTracking(client: RedisClient, args: readonly Buffer[]): Promise<Reply> {
  const { service, pubSub } = client.node;
  const options = mergeOptions(trackingOf(client)?.options, parseOptions(client, args));
  await service.untilCaughtUp();
  // The client has disconnected meanwhile.
  if (!client.others.has(client)) return OK;
  const bytes = options.prefixes.reduce((sum, { length }) => sum + PREFIX_BYTES + 2 * length, 0);
  if (!client.memory.tryRetain('tracked_prefixes', bytes))
    throw new CommandError(retainedLimitError('tracked_prefixes'));
  const tracking = trackingOf(client) ?? new Tracking(client, options);
  tracking.change(options);
  client.tracking = tracking;
  await pubSub.tracked.add(tracking);
  return OK;
}

function trackingOf({ tracking }: RedisClient): Tracking | undefined {
  return tracking instanceof Tracking ? tracking : undefined;
}

function parseOptions({ others }: RedisClient, args: readonly Buffer[]): TrackingOptions {
  const modes = new Set<TrackingOptions['mode']>();
  const prefixes: string[] = [];
  let redirect: RedisClient | undefined;
  let noLoop = false;
  for (let i = 0; i < args.length; i++) {
    const option = word(args, i);
    if (option === 'bcast' || option === 'optin' || option === 'optout') modes.add(option);
    else if (option === 'noloop') noLoop = true;
    else if (option === 'prefix') prefixes.push(arg(args, ++i).toString('latin1'));
    else if (option === 'redirect') {
      if (redirect !== undefined) throw new CommandError('ERR A client can only redirect to a single other client');
      const number = integer(arg(args, ++i));
      redirect = [...others].find(({ id }) => id === number);
      if (redirect === undefined) throw new CommandError('ERR The client ID you want redirect to does not exist');
    } else throw syntaxError();
  }
  const [mode = 'default'] = modes;
  if (modes.size > 1) throw new CommandError('ERR BCAST, OPTIN and OPTOUT are mutually exclusive');
  if (mode !== 'bcast' && prefixes.length > 0)
    throw new CommandError('ERR PREFIX option requires BCAST mode to be enabled');
  return { mode, noLoop, redirect, prefixes: mode === 'bcast' && prefixes.length === 0 ? [''] : prefixes };
}

/** Merges tracking options: new prefixes are added to the existing ones, and everything else is replaced. */
function mergeOptions(before: TrackingOptions | undefined, options: TrackingOptions): TrackingOptions {
  const modes = new Set([before?.mode ?? options.mode, options.mode]);
  if (modes.size > 1 && (modes.has('bcast') || !modes.has('default'))) {
    throw new CommandError("ERR You can't switch between these modes before disabling tracking for this client");
  }
  const prefixes = [...new Set([...options.prefixes, ...(before?.prefixes ?? [])])];
  if (prefixes.length > LIMITS.maxTrackedPrefixes || prefixes.some(({ length }) => length > LIMITS.maxKeyBytes)) {
    throw new CommandError(`ERR a client has at most ${LIMITS.maxTrackedPrefixes} prefixes, none longer than a key`);
  }
  for (const [i, one] of prefixes.entries()) {
    const other = prefixes.slice(i + 1).find((next) => next.startsWith(one) || one.startsWith(next));
    if (other !== undefined)
      throw new CommandError(`ERR Prefix '${one}' overlaps with the prefix '${other}' of this client`);
  }
  return { ...options, prefixes };
}

export function caching(client: RedisClient, args: readonly Buffer[]): Reply {
  const tracking = trackingOf(client);
  const answer = word(args, 0);
  if (answer !== 'yes' && answer !== 'no') throw syntaxError();
  const mode = answer === 'yes' ? 'optin' : 'optout';
  if (tracking?.options.mode !== mode) {
    throw new CommandError(
      `ERR CLIENT CACHING ${answer.toUpperCase()} is only valid when tracking is enabled in ${mode.toUpperCase()} mode.`,
    );
  }
  tracking.hasCachingOverride = true;
  return OK;
}

/** Returns the id of the redirect client, 0 if the client gets invalidations itself, or -1 if tracking is off. */
export function redirectOf(client: RedisClient): number {
  const tracking = trackingOf(client);
  return tracking === undefined ? -1 : (tracking.options.redirect?.id ?? 0);
}

export function trackingInfo(client: RedisClient): Reply {
  const tracking = trackingOf(client);
  return {
    type: 'map',
    entries: [
      ['flags', { type: 'set', items: tracking === undefined ? ['off'] : flagsOf(tracking) }],
      ['redirect', redirectOf(client)],
      ['prefixes', tracking?.prefixes.map(fromLatin1) ?? []],
    ],
  };
}

function flagsOf({ options: { mode, noLoop }, hasCachingOverride, isRedirectBroken }: Tracking): readonly string[] {
  const exception = mode === 'optin' ? 'caching-yes' : 'caching-no';
  const flags = [
    'on',
    mode !== 'default' && mode,
    hasCachingOverride && exception,
    noLoop && 'noloop',
    isRedirectBroken && 'broken_redirect',
  ];
  return flags.filter((flag) => flag !== false);
}
