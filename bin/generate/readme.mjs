/**
 * Generates the sections of README.md and docs/ that derive from the code: commands and configuration (from the
 * manifest), errors and exit-codes (both from src/base/errors.ts), metrics (src/base/metrics.ts), redis-commands and
 * redis-absent (command-table.ts and unsupported-commands.ts in src/redis/). Each section lies between <!-- name -->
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

/** The commands whose flags are mostly node settings. */
const STARTS_NODES = ['node:start', 'cluster:start'];

/**
 * Lists each command with its purpose and its flags. Flags that all or many commands share are listed once, and node
 * settings are left to the configuration page.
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
    lines.push(`| \`${usage(command)}\` | ${cell(command.summary ?? command.description ?? '')} |`);
  }
  const settings = new Set(settingsOf(manifest).map(describe));
  for (const command of commands) {
    const own = visible(command).filter((flag) => !shared.includes(flag.name) && !isCommon(flag));
    const isSetting = (flag) => STARTS_NODES.includes(command.id) && settings.has(describe(flag));
    const items = own.filter((flag) => !isSetting(flag)).map(describe);
    if (own.some(isSetting)) {
      const names = own.filter(isSetting).map(({ name }) => `\`--${name}\``);
      const link = '[node settings](configuration.md)';
      items.push(command.id === 'node:start' ? `All ${link}` : `These ${link}: ${names.join(', ')}`);
    }
    if (items.length > 0) lines.push('', `**\`${usage(command)}\`**`, '', ...items.map((item) => `- ${item}`));
  }
  const ofMany = [...common].filter(([, count]) => count >= MANY_COMMANDS).map(([words]) => `- ${words}`);
  if (ofMany.length > 0) lines.push('', '**Connection flags**', '', ...ofMany);
  if (shared.length > 0) {
    const flags = visible(commands[0]).filter((flag) => shared.includes(flag.name));
    lines.push('', '**Global flags**', '', ...flags.map((flag) => `- ${describe(flag)}`));
  }
  return lines.join('\n');
}

/** The settings of a node: as a flag, a variable and a field of the configuration file. */
export function renderConfiguration(manifest) {
  const fieldOf = (name) => name.replace(/-(.)/g, (_, letter) => letter.toUpperCase());
  const rows = settingsOf(manifest).map((flag) => {
    const field = fieldOf(flag.name);
    return `| \`${cell(flagUsage(flag))}\` | \`${flag.env}\` | \`${field}\` | ${cell(flag.summary ?? flag.description ?? '')} |`;
  });
  return ['| Flag | Variable | Field | Description |', '| --- | --- | --- | --- |', ...rows].join('\n');
}

/** The table of errors, in the order of the source. */
export function renderErrors(errors) {
  const lines = [
    '| Code | Meaning | Write outcome | Retryable | gRPC status | Exit code |',
    '| --- | --- | --- | --- | --- | --- |',
  ];
  for (const [code, row] of Object.entries(errors)) {
    const outcome = row.outcome === 'not-done' ? 'not done' : 'perhaps done';
    const retry = row.retryable ? 'yes' : 'no';
    lines.push(`| \`${code}\` | ${cell(row.meaning)} | ${outcome} | ${retry} | ${row.grpcStatus} | ${row.exitCode} |`);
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
    return `| \`${name}${labelled}\` | ${type} | ${cell(help)} |`;
  });
  return ['| Metric | Type | Meaning |', '| --- | --- | --- |', ...rows].join('\n');
}

/** The commands whose options, subcommands or meaning a reader cannot take from the documentation of Redis. */
const DESCRIBED_GROUPS = ['connection', 'cluster', 'server'];
const DESCRIBED_COMMANDS = ['set', 'bitop', 'pfdebug', 'touch', 'object', 'script', 'function', 'wait', 'waitaof'];

/** Names the commands of the Redis port by group, and describes those that are specific to dcache. */
export function renderRedisCommands(commands) {
  const namesByGroup = new Map();
  const described = [];
  for (const { name, group, usage, summary } of commands.values()) {
    namesByGroup.set(group, [...(namesByGroup.get(group) ?? []), name.toUpperCase()]);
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

const REDIS_PAGE = 'docs/reference/redis-commands.md';
/** The pages that may contain generated sections. */
const PAGES = [
  'README.md',
  'docs/reference/cli.md',
  'docs/reference/configuration.md',
  'docs/reference/errors.md',
  'docs/reference/metrics.md',
  REDIS_PAGE,
];

/**
 * @param redisCommands Loads the supported and unsupported commands, if a page needs them.
 * @returns {Promise<Map<string, string>>} The expected contents of the existing pages.
 */
export async function renderPages({ manifest, errors, exitCodes, metrics, redisCommands }) {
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
  };
  const renderPage = (path) =>
    Object.entries(sections).reduce(
      (document, [name, content]) => replaceSection(document, name, content),
      readFileSync(join(ROOT, path), 'utf8'),
    );
  return new Map(pages.map((path) => [path, renderPage(path)]));
}
