/**
 * Exposes a node's settings as flags of `node start`, each with an environment variable, and merges them with the
 * configuration file.
 */
import { Flags } from '@oclif/core';
import type { NodeOptions } from '../../node/config/node-options.js';
import { flagOf, SETTING_NAMES, settingOf, type SettingName } from '../../node/config/settings.js';
import { TUNING_GROUP } from './tuning-flags.js';

/** Returns the help text and the environment variable of a setting. */
function helpOf(name: SettingName): {
  readonly description: string;
  readonly env: string;
  readonly helpValue?: string;
  readonly helpGroup?: string;
} {
  const { description, helpValue, default: defaultValue, onlyIn, isTuning } = settingOf(name);
  const mode = onlyIn === undefined ? '' : `${onlyIn} mode: `;
  return {
    description: `${mode}${description}${defaultValue === undefined ? '' : ` [default: ${defaultValue}]`}`,
    env: `DCACHE_${flagOf(name).toUpperCase().replaceAll('-', '_')}`,
    ...(helpValue === undefined ? {} : { helpValue }),
    ...(isTuning && { helpGroup: TUNING_GROUP }),
  };
}

/** The flags for the RS(k, m) code of ecc mode. */
export const codeFlags = { k: Flags.integer(helpOf('k')), m: Flags.integer(helpOf('m')) };

/** The flags that must be the same on all nodes of a cluster. */
export const shapeFlags = {
  mode: Flags.string(helpOf('mode')),
  nodes: Flags.integer(helpOf('nodes')),
  'base-port': Flags.integer(helpOf('basePort')),
  ...codeFlags,
};

export const compressionFlags = {
  compression: Flags.string(helpOf('compression')),
  'compression-except': Flags.string(helpOf('compressionExcept')),
};

function flagFor(name: SettingName) {
  switch (settingOf(name).kind) {
    case 'whole number':
      return Flags.integer(helpOf(name));
    case 'true or false':
      return Flags.boolean(helpOf(name));
    case 'text':
    case 'text or whole number':
    case 'list of texts':
      return Flags.string(helpOf(name));
  }
}

export const nodeFlags = {
  ...Object.fromEntries(SETTING_NAMES.map((name) => [flagOf(name), flagFor(name)])),
  config: Flags.string({
    char: 'c',
    description: 'YAML or JSON file with these settings; flags and environment variables take precedence',
    env: 'DCACHE_CONFIG',
    helpValue: 'FILE',
  }),
};

/**
 * The settings that `cluster start` does not pass on: those that it decides itself or that belong to one node, and the
 * client certificates, which it needs in the environment for its own connections.
 */
const PER_NODE_SETTINGS: readonly SettingName[] = [
  'mode',
  'nodes',
  'workers',
  'basePort',
  'k',
  'm',
  'dataDir',
  'logLevel',
  'supervised',
  'id',
  'peers',
  'listen',
  'advertiseHost',
  'replace',
  'tlsCert',
  'tlsKey',
  'tlsCa',
];
const SHARED_SETTINGS = SETTING_NAMES.filter(
  (name) => !PER_NODE_SETTINGS.includes(name) && !/(Listen|Advertise)$/.test(name),
);

/** The flags that `cluster start` passes on to every node. The nodes read the variables themselves. */
export const sharedNodeFlags: object = Object.fromEntries(
  SHARED_SETTINGS.map((name) => [flagOf(name), { helpGroup: 'NODE', ...flagFor(name), env: undefined }]),
);

/** Returns the arguments of `node start` for those of `sharedNodeFlags` that were given. */
export function sharedNodeArguments(flags: Readonly<Record<string, unknown>>): string[] {
  return SHARED_SETTINGS.map(flagOf).flatMap((flag) => {
    const value = flags[flag];
    if (typeof value === 'string' || typeof value === 'number') return [`--${flag}`, String(value)];
    return value === true ? [`--${flag}`] : [];
  });
}

/**
 * Returns the node's options. Flags and environment variables override the configuration file. Throws CONFIG_INVALID
 * for an unusable file.
 */
export async function nodeOptions(flags: Readonly<Record<string, unknown>>): Promise<NodeOptions> {
  // The YAML parser is loaded only if there is a file.
  const file =
    typeof flags.config === 'string'
      ? (await import('../../node/config/config-file.js')).readConfigFile(flags.config)
      : {};
  const given = SETTING_NAMES.map((name) => [name, optionOf(name, flags[flagOf(name)])] as const);
  const flagged = Object.fromEntries(given.filter(([, value]) => value !== undefined));
  const origins = Object.fromEntries(Object.entries(file.origins ?? {}).filter(([name]) => !(name in flagged)));
  return { ...file, ...flagged, origins, ...(typeof flags.config === 'string' ? { configFile: flags.config } : {}) };
}

/** Converts a flag to its option value. On the command line, lists are comma-separated strings. */
function optionOf(name: SettingName, value: unknown): unknown {
  if (settingOf(name).kind !== 'list of texts' || typeof value !== 'string') return value;
  return value
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}
