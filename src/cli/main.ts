/**
 * Implements the CLI entry point: passes the arguments to oclif, and turns failures into a message and an exit code.
 */
import { Config, run, settings } from '@oclif/core';
import { fileURLToPath } from 'node:url';
import { installKernels } from '../platform/system/kernels.js';
import { watchTerminal } from '../platform/system/terminal.js';
import { reportFailure } from './failure.js';
import { HELP_ALL, hideTuningFlags } from './flags/tuning-flags.js';
import { normalizeArgv } from './flags/typed-arguments.js';
import { noSuchCommand } from './hints/command-suggestions.js';
import { outputWritten, watchOutput } from './output/output.js';

// If NODE_ENV is "test" or "development", oclif would look for sources and load the TypeScript compiler.
settings.enableAutoTranspile = false;

const ENV_HELP = 'Flags can be set as environment variables: --ttl as DCACHE_TTL.\n';

/**
 * Runs the CLI and sets process.exitCode. Never rejects.
 * @param rootUrl The directory of package.json, as a file: URL.
 */
export async function main(argv: string[], rootUrl: string): Promise<void> {
  watchOutput();
  watchTerminal();
  installKernels();
  try {
    const config = await loadConfig(rootUrl);
    const normalizedArgv = normalizeArgv(
      argv,
      config.topics.map(({ name }) => name),
    );
    const isHelp = normalizedArgv.includes('--help') && !normalizedArgv.includes('--');
    if (isHelp) hideFlagEnvVars(config);
    if (isHelp && !argv.includes(HELP_ALL)) hideTuningFlags(config.commands);
    await run(normalizedArgv, config);
    if (isHelp) process.stdout.write(ENV_HELP);
    await outputWritten();
  } catch (thrown) {
    const error = await translateError(thrown, rootUrl);
    process.exitCode = reportFailure(error, argv);
  }
}

/**
 * Converts the error for help on an unknown command, which oclif reports differently from the unknown command itself.
 */
async function translateError(error: unknown, rootUrl: string): Promise<unknown> {
  const [, id] = (error instanceof Error && /^Command (\S+) not found\.$/.exec(error.message)) || [];
  if (id === undefined) return error;
  return noSuchCommand(id.split(':'), (await loadConfig(rootUrl)).commandIDs);
}

/**
 * Loads oclif's configuration without user plugins. oclif would treat DCACHE_DATA_DIR as its own directory and load the
 * plugins listed there.
 */
function loadConfig(rootUrl: string): Promise<Config> {
  return Config.load({ root: fileURLToPath(rootUrl), userPlugins: false });
}

/** Removes the environment variables from the per-flag help, where they would double its length. */
function hideFlagEnvVars({ commands }: Config): void {
  for (const { flags } of commands) for (const flag of Object.values(flags)) delete flag.env;
}
