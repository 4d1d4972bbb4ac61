/** Converts the forms of commands that Redis and Valkey write only to their logs into forms that clients may send. */

/** Returns an argument in lower case, cut to a length that any option fits. */
export const wordAt = (args: readonly Buffer[], index: number): string =>
  args[index]?.toString('latin1', 0, 64).toLowerCase() ?? '';

/** These commands change no data, or only the state by which Redis 8 recognizes a repeated XADD. */
const IGNORED: ReadonlySet<string> = new Set([
  'ping',
  'replconf',
  'publish',
  'spublish',
  'cluster',
  'xcfgset',
  'xidmprecord',
]);

const RESTORE = Buffer.from('RESTORE');
const REPLACE = Buffer.from('REPLACE');
/** The options of XADD and XTRIM, each with its number of arguments. */
const STREAM_OPTIONS: ReadonlyMap<string, number> = new Map([
  ...['nomkstream', 'keepref', 'delref', 'acked'].map((option) => [option, 0] as const),
  ...['maxlen', 'minid', 'limit', 'idmpauto'].map((option) => [option, 1] as const),
  ['idmp', 2],
]);

/** Returns whether a logged command leaves the data that dcache keeps as it is. */
export function isNoOp(args: readonly Buffer[]): boolean {
  const name = wordAt(args, 0);
  if (name !== 'xadd') return IGNORED.has(name);
  // Redis 8 logs the repeated entry of an idempotent producer, which it has not added, without giving it an ID.
  const { options, end } = streamOptionsIn(args);
  return (options.has('idmp') || options.has('idmpauto')) && wordAt(args, end) === '*';
}

/** Returns whether a logged command makes a record by which Redis 8 recognizes a repeated XADD. dcache keeps none. */
export function addsIdempotencyRecord(args: readonly Buffer[]): boolean {
  const name = wordAt(args, 0);
  if (name !== 'xadd') return name === 'xidmprecord';
  const { options, end } = streamOptionsIn(args);
  return (options.has('idmp') || options.has('idmpauto')) && wordAt(args, end) !== '*';
}

export function toClientCommand(args: readonly Buffer[]): readonly Buffer[] {
  switch (wordAt(args, 0)) {
    case 'xadd':
    case 'xtrim':
      return withEffectiveOptions(args);
    case 'restore':
    case 'restore-asking':
      return [RESTORE, ...args.slice(1), REPLACE];
    default:
      return args;
  }
}

/** Returns the options of XADD or XTRIM by name, each with its arguments, and the index behind them. */
function streamOptionsIn(args: readonly Buffer[]): { options: Map<string, readonly Buffer[]>; end: number } {
  const options = new Map<string, readonly Buffer[]>();
  for (let at = 2; ;) {
    const name = wordAt(args, at);
    const count = STREAM_OPTIONS.get(name);
    if (count === undefined) return { options, end: at };
    const hasSign = (name === 'maxlen' || name === 'minid') && /^[=~]$/.test(wordAt(args, at + 1));
    options.set(name, args.slice(at, (at += 1 + count + Number(hasSign))));
  }
}

/** The log has the exact result of an approximate trim, to which LIMIT no longer applies. KEEPREF is the default. */
function withEffectiveOptions(args: readonly Buffer[]): readonly Buffer[] {
  const { options, end } = streamOptionsIn(args);
  const trim = options.get('maxlen') ?? options.get('minid');
  const dropped = ['keepref', 'idmp', 'idmpauto', ...(trim === undefined ? ['delref', 'acked'] : [])];
  if (trim === undefined || wordAt(trim, 1) !== '~') dropped.push('limit');
  for (const option of dropped) options.delete(option);
  return args.slice(0, 2).concat(...options.values(), args.slice(end));
}

const FRAMING: ReadonlySet<string> = new Set(['select', 'multi', 'exec']);

/** Returns whether a command only says where or how the following ones run. */
export const isFraming = (args: readonly Buffer[]): boolean => FRAMING.has(wordAt(args, 0));
