/**
 * The command that starts a node again, made by the node itself from what it was started with. It works in any folder and terminal: paths are
 * absolute, and variables have become flags. Passwords and secrets are in files, of which it has the names only.
 */
import { isAbsolute, resolve } from 'node:path';
import { quoted } from '../base/shell-words.js';
import type { ConnectionArguments } from '../reports/status/typed-commands.js';
import type { NodeConfig } from './config.js';
import type { NodeOptions } from './node-options.js';
import { flagOf, SETTING_NAMES, settingOf, type SettingName } from './settings.js';

/** How people call this program to start the node again, and to ask its cluster. */
export interface Calling {
  readonly startCommand: string;
  readonly connectionArguments: ConnectionArguments;
}

/** @param program as a shell finds it, quoted */
export function callingOf(options: NodeOptions, config: NodeConfig, program: string): Calling {
  return {
    startCommand: startLine(options, config, program),
    connectionArguments: { program, flags: tlsFlag(config) },
  };
}

/** What a client needs to know to believe the nodes. */
function tlsFlag({ security }: NodeConfig): string {
  if (security?.clients === undefined || security.takesPlain) return '';
  const { ca } = security.clients;
  return ca === undefined ? ' --tls' : ` --tls-ca ${quoted(resolve(ca))}`;
}

/** Said first, as the node has understood them, or true only of the start that was. */
const SAID_OTHERWISE: readonly SettingName[] = [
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
  const { nodeId, mode, founders, ecc, dataFolder } = config;
  const { peers = [], configFile } = options;
  const place = peers.length > 0 ? ['--peers', peers.join(',')] : ['--nodes', String(founders.length)];
  const code = ecc === undefined ? [] : ['--k', String(ecc.k), '--m', String(ecc.m)];
  const others = SETTING_NAMES.filter((name) => !SAID_OTHERWISE.includes(name)).flatMap((name) =>
    wordsOf(name, options),
  );
  const words = [
    ...['node', 'start', '--id', nodeId, '--mode', mode, ...place, ...code, '--data-dir', resolve(dataFolder)],
    ...(configFile === undefined ? [] : ['--config', resolve(configFile)]),
    ...others,
  ];
  return [program, ...words.map(quoted)].join(' ');
}

/** Nothing for what is so anyway, by default or by the configuration file. */
function wordsOf(name: SettingName, options: NodeOptions): readonly string[] {
  const value = options[name];
  const { default: usual, helpValue } = settingOf(name);
  if (value === undefined || value === false || value === usual) return [];
  const isFile = helpValue === 'FILE';
  const isInFile = options.origins?.[name] !== undefined;
  if (isInFile && !(isFile && !isAbsolute(String(value)))) return [];
  const flag = `--${flagOf(name)}`;
  if (value === true) return [flag];
  return [flag, isFile ? resolve(String(value)) : String(value)];
}
