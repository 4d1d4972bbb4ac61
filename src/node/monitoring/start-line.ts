/**
 * Builds the command that restarts a node, from the options that it was started with. The command works in any
 * directory and terminal: paths are absolute and environment variables become flags. Passwords and secrets stay in
 * files, of which it contains only the names.
 */
import { isAbsolute, resolve } from 'node:path';
import { quoted } from '../../base/shell-words.js';
import type { ConnectionArguments } from '../../service/reports/status/typed-commands.js';
import type { NodeConfig } from '../config/config.js';
import type { NodeOptions } from '../config/node-options.js';
import { flagOf, SETTING_NAMES, settingOf, type SettingName } from '../config/settings.js';

/** How operators invoke this program to restart the node and to query its cluster. */
export interface Invocation {
  readonly startCommand: string;
  readonly connectionArguments: ConnectionArguments;
}

/** @param program The quoted name or path by which a shell finds the program. */
export function invocationOf(options: NodeOptions, config: NodeConfig, program: string): Invocation {
  return {
    startCommand: startLine(options, config, program),
    connectionArguments: { program, flags: tlsFlag(config) },
  };
}

/** Returns the flag that a client needs to verify the nodes. */
function tlsFlag({ security }: NodeConfig): string {
  if (security?.clients === undefined || security.takesPlain) return '';
  const { ca } = security.clients;
  return ca === undefined ? ' --tls' : ` --tls-ca ${quoted(resolve(ca))}`;
}

/** Settings that are either emitted first with their resolved values, or that apply only to the original start. */
const SPECIAL_SETTINGS: readonly SettingName[] = [
  'id',
  'mode',
  'nodes',
  'k',
  'm',
  'peers',
  'dataDir',
  'replace',
  'supervised',
];

export function startLine(options: NodeOptions, config: NodeConfig, program: string): string {
  const { mode, founders, ecc, machine } = config;
  // A worker is started by starting its machine.
  const nodeId = machine?.id ?? config.nodeId;
  const { dataFolder } = machine ?? config;
  const { peers = [], configFile } = options;
  const peerFlags = peers.length > 0 ? ['--peers', peers.join(',')] : ['--nodes', String(founders.length)];
  // Flags would pin a default code that the zones may have overruled.
  const mayFollowZones = ecc?.isCodeDefault === true && (peers.length > 0 || options.zone !== undefined);
  const code = ecc === undefined || mayFollowZones ? [] : ['--k', String(ecc.k), '--m', String(ecc.m)];
  const others = SETTING_NAMES.filter((name) => !SPECIAL_SETTINGS.includes(name)).flatMap((name) =>
    wordsOf(name, options),
  );
  const words = [
    ...['node', 'start', '--id', nodeId, '--mode', mode, ...peerFlags, ...code, '--data-dir', resolve(dataFolder)],
    ...(configFile === undefined ? [] : ['--config', resolve(configFile)]),
    ...others,
  ];
  return [program, ...words.map(quoted)].join(' ');
}

/** Returns the flag for a setting, or nothing if the default or the configuration file already provides the value. */
function wordsOf(name: SettingName, options: NodeOptions): readonly string[] {
  const value = options[name];
  const { default: defaultValue, helpValue } = settingOf(name);
  if (value === undefined || value === false || value === defaultValue) return [];
  const isFile = helpValue === 'FILE';
  const isInFile = options.origins?.[name] !== undefined;
  if (isInFile && !(isFile && !isAbsolute(String(value)))) return [];
  const flag = `--${flagOf(name)}`;
  if (value === true) return [flag];
  return [flag, isFile ? resolve(String(value)) : String(value)];
}
