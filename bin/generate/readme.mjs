/**
 * Generates the sections of README.md and docs/ that derive from the code: commands and configuration (from the
 * manifest), errors and exit-codes (both from src/base/errors.ts), metrics (src/base/metrics.ts), redis-commands and
 * redis-absent (command-table.ts and unsupported-commands.ts in src/redis/), and those of example-plan.mjs.
 * Each section lies between <!-- name -->
 * and <!-- namestop -->; a section whose markers are missing is skipped.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tooling/files.mjs';
import { ToolError } from '../tooling/run.mjs';

/**
 * The text of `document` with everything between `<!-- name -->` and `<!-- namestop -->` replaced by `content`.
 * @param {string} document
 * @param {string} name
 * @param {string} content
 */
export function replaceSection(document, name, content) {
  const start = `<!-- ${name} -->`;
  const stop = `<!-- ${name}stop -->`;
  const from = document.indexOf(start);
  if (from === -1) return document;
  const to = document.indexOf(stop, from);
  if (to === -1) throw new ToolError(`${start} is never closed by ${stop}.`);
  return `${document.slice(0, from + start.length)}\n\n${content.trim()}\n\n${document.slice(to)}`;
}

const cell = (text) => text.replaceAll('|', '\\|').replaceAll('\n', ' ').trim();

/** `VALUE` of `--flag=VALUE`, or nothing for a switch. */
function flagUsage(flag) {
  const long = flag.allowNo ? `--[no-]${flag.name}` : `--${flag.name}`;
  const value =
    flag.type === 'boolean' ? '' : ` ${flag.helpValue ?? (flag.options ?? [flag.name.toUpperCase()]).join('|')}`;
  return `${flag.char ? `-${flag.char}, ` : ''}${long}${value}`;
}

const describe = (flag) => `\`${flagUsage(flag)}\` ${cell(flag.summary ?? flag.description ?? '')}`.trimEnd();

function usage(command) {
  const args = Object.values(command.args ?? {})
    .filter((arg) => !arg.hidden)
    .map((arg) => (arg.required ? arg.name.toUpperCase() : `[${arg.name.toUpperCase()}]`));
  return ['dcache', ...command.id.split(':'), ...args].join(' ');
}

/** Flags that this many commands share with the same description are listed once. */
const MANY_COMMANDS = 8;

/** The flags of `node start` that are settings, which the configuration page lists. */
function settingsOf(manifest) {
  return Object.values(manifest.commands['node:start']?.flags ?? {}).filter(({ env, hidden, name }) => {
    return env !== undefined && hidden !== true && name !== 'debug' && name !== 'config';
  });
}

const MAX_NAMED_FLAGS = 20;

/** Describes a command's flags, but only names those for which `sourceOf` returns another place. */
function flagItems(flags, sourceOf) {
  const items = [];
  const namesBySource = new Map();
  for (const flag of flags) {
    const source = sourceOf(flag);
    if (source === undefined) items.push(describe(flag));
    else namesBySource.set(source, [...(namesBySource.get(source) ?? []), `\`--${flag.name}\``]);
  }
  const reference = ([source, names]) =>
    names.length > MAX_NAMED_FLAGS ? `Most ${source}` : `${names.join(', ')}: see ${source}`;
  return [...items, ...[...namesBySource].map(reference)];
}

/** The pages that explain these commands. The list links to them instead of repeating the flags. */
const OWN_PAGES = {
  'bench:compare': 'benchmarking.md',
  'bench:run': 'benchmarking.md',
  estimate: '../operations/planning.md',
  migrate: '../guides/migration.md',
  'cluster:recover': '../operations/disaster-recovery.md',
  'cluster:reshape': '../operations/scaling.md',
  'tls:init': '../operations/security.md',
  'user:set': '../operations/security.md',
};

const SETTINGS_LINK = '[node settings](configuration.md)';
/** A description below this length is easier to read again than to look up. */
const SHORT_DESCRIPTION = 50;

/**
 * Lists each command with its purpose and its flags. A flag that commands share is described once, and node settings
 * are left to the configuration page.
 */
export function renderCommands(manifest) {
  const commands = Object.values(manifest.commands).filter((command) => !command.hidden);
  if (commands.length === 0) return 'No commands yet.';
  const visible = (command) => Object.values(command.flags ?? {}).filter((flag) => !flag.hidden);
  const shared = visible(commands[0])
    .map((flag) => flag.name)
    .filter((name) => commands.every((command) => visible(command).some((flag) => flag.name === name)));
  const common = new Map();
  for (const flag of commands.flatMap(visible)) {
    if (shared.includes(flag.name)) continue;
    const words = describe(flag);
    common.set(words, (common.get(words) ?? 0) + 1);
  }
  const isCommon = (flag) => (common.get(describe(flag)) ?? 0) >= MANY_COMMANDS;
  const lines = ['| Command | Description |', '| --- | --- |'];
  for (const command of commands) {
    const [name, page] = [`\`${usage(command)}\``, OWN_PAGES[command.id]];
    lines.push(
      `| ${page === undefined ? name : `[${name}](${page})`} | ${cell(command.summary ?? command.description ?? '')} |`,
    );
  }
  const sources = new Map(settingsOf(manifest).map((flag) => [describe(flag), SETTINGS_LINK]));
  const sourceOf = (flag) => sources.get(describe(flag));
  for (const command of commands.filter(({ id }) => !(id in OWN_PAGES))) {
    const own = visible(command).filter((flag) => !shared.includes(flag.name) && !isCommon(flag));
    const described = own.filter((flag) => sourceOf(flag) === undefined).map(describe);
    const items = command.id === 'node:start' ? [...described, `All ${SETTINGS_LINK}`] : flagItems(own, sourceOf);
    for (const words of described) {
      if (words.length >= SHORT_DESCRIPTION) sources.set(words, `\`${command.id.replaceAll(':', ' ')}\``);
    }
    if (items.length > 0)
      lines.push('', `**\`${command.id.replaceAll(':', ' ')}\`**`, '', ...items.map((item) => `- ${item}`));
  }
  const ofMany = [...common].filter(([, count]) => count >= MANY_COMMANDS).map(([words]) => `- ${words}`);
  if (ofMany.length > 0) lines.push('', '**Connection flags**', '', ...ofMany);
  if (shared.length > 0) {
    const flags = visible(commands[0]).filter((flag) => shared.includes(flag.name));
    lines.push('', '**Global flags**', '', ...flags.map((flag) => `- ${describe(flag)}`));
  }
  return lines.join('\n');
}

/** Lists the settings of a node by flag. The page explains how variables and fields derive from that name. */
export function renderConfiguration(manifest) {
  const rows = settingsOf(manifest).map(
    (flag) => `| \`${cell(flagUsage(flag))}\` | ${cell(flag.summary ?? flag.description ?? '')} |`,
  );
  return ['| Flag | Description |', '| --- | --- |', ...rows].join('\n');
}

/** The table of errors, in the order of the source. */
export function renderErrors(errors) {
  const inDoubt = Object.keys(errors).filter((code) => errors[code].outcome !== 'not-done');
  const codes = new Intl.ListFormat('en-GB', { type: 'disjunction' }).format(inDoubt.map((code) => `\`${code}\``));
  const lines = [
    `A write that fails with ${codes} [may have been applied](../guides/consistency.md#failed-writes). With any other code, it was not.`,
    '',
    '| Code | Meaning | Retryable | gRPC status | Exit code |',
    '| --- | --- | --- | --- | --- |',
  ];
  for (const [code, row] of Object.entries(errors)) {
    const retry = row.retryable ? 'yes' : 'no';
    lines.push(`| \`${code}\` | ${cell(row.meaning)} | ${retry} | ${row.grpcStatus} | ${row.exitCode} |`);
  }
  return lines.join('\n');
}

/** What each exit code of the command line means. */
export function renderExitCodes(exitCodes) {
  const rows = exitCodes.map(({ exitCode, meaning }) => `| ${exitCode} | ${cell(meaning)} |`);
  return ['| Exit code | Meaning |', '| --- | --- |', ...rows].join('\n');
}

/** Lists the node's own metrics. The process metrics come from prom-client. */
export function renderMetrics(metrics) {
  const rows = Object.values(metrics).map(({ name, type, labels, help }) => {
    const labelled = labels.length > 0 ? `{${labels.join(', ')}}` : '';
    const impliedType = name.endsWith('_total') ? 'counter' : 'gauge';
    return `| \`${name}${labelled}\`${type === impliedType ? '' : ` (${type})`} | ${cell(help)} |`;
  });
  return ['| Metric | Meaning |', '| --- | --- |', ...rows].join('\n');
}

/** The commands whose options, subcommands or meaning a reader cannot take from the documentation of Redis. */
const DESCRIBED_GROUPS = ['connection', 'cluster', 'server'];
const DESCRIBED_COMMANDS = ['set', 'bitop', 'pfdebug', 'touch', 'object', 'script', 'function', 'wait', 'waitaof'];
/** The commands of those groups whose description would only repeat that of Redis. */
const ORDINARY_COMMANDS = ['hello', 'ping', 'echo', 'quit', 'reset', 'bgsave', 'lastsave', 'info', 'time'];

/** Names the commands of the Redis port by group, and describes those that are specific to dcache. */
export function renderRedisCommands(commands) {
  const namesByGroup = new Map();
  const described = [];
  for (const { name, group, usage, summary } of commands.values()) {
    namesByGroup.set(group, [...(namesByGroup.get(group) ?? []), name.toUpperCase()]);
    if (ORDINARY_COMMANDS.includes(name)) continue;
    if (DESCRIBED_GROUPS.includes(group) || DESCRIBED_COMMANDS.includes(name)) {
      described.push(`| \`${`${name.toUpperCase()} ${cell(usage)}`.trim()}\` | ${cell(summary)} |`);
    }
  }
  return [
    '| Group | Commands |',
    '| --- | --- |',
    ...[...namesByGroup].map(([group, names]) => `| ${group} | ${names.join(' ')} |`),
    '',
    '| Command | Description |',
    '| --- | --- |',
    ...described,
  ].join('\n');
}

/** Lists the Redis commands that dcache lacks. */
export function renderAbsentCommands(absent) {
  const rows = absent.map(({ what, why, names }) => `| ${what} | ${cell(why)} | ${names.join(' ')} |`);
  return ['| Feature | Reason | Commands |', '| --- | --- | --- |', ...rows].join('\n');
}

const PLAN_PAGE = 'docs/operations/planning.md';
const REDIS_PAGE = 'docs/reference/redis-commands.md';
/** The pages that may contain generated sections. */
const PAGES = [
  'README.md',
  'docs/reference/cli.md',
  'docs/reference/configuration.md',
  'docs/reference/errors.md',
  'docs/reference/metrics.md',
  REDIS_PAGE,
  PLAN_PAGE,
  'docs/operations/sizing.md',
];

/**
 * @param redisCommands Loads the supported and unsupported commands, if a page needs them.
 * @param examplePlan Renders the sections that follow from `dcache estimate`, likewise.
 * @returns {Promise<Map<string, string>>} The expected contents of the existing pages.
 */
export async function renderPages({ manifest, errors, exitCodes, metrics, redisCommands, examplePlan }) {
  const pages = PAGES.filter((path) => existsSync(join(ROOT, path)));
  const redis = pages.includes(REDIS_PAGE) ? await redisCommands() : { present: new Map(), absent: [] };
  const sections = {
    commands: renderCommands(manifest),
    configuration: renderConfiguration(manifest),
    errors: renderErrors(errors),
    'exit-codes': renderExitCodes(exitCodes),
    metrics: renderMetrics(metrics),
    'redis-commands': renderRedisCommands(redis.present),
    'redis-absent': renderAbsentCommands(redis.absent),
    ...(pages.includes(PLAN_PAGE) && (await examplePlan())),
  };
  const renderPage = (path) =>
    Object.entries(sections).reduce(
      (document, [name, content]) => replaceSection(document, name, content),
      readFileSync(join(ROOT, path), 'utf8'),
    );
  return new Map(pages.map((path) => [path, renderPage(path)]));
}
