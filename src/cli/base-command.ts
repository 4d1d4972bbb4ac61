/** Provides what all commands share: flags, environment variables, JSON output and the connection to a cluster. */
import { Command, Flags, type Interfaces } from '@oclif/core';
import { defaultEndpoints } from '../core/cluster/default-layout.js';
import { isUsageError, usageError } from './failure.js';
import { credentialFlags } from './flags/credentials.js';
import { withConnectionFlags } from './hints/connection-hints.js';

/** oclif's type for parsed flags or arguments. */
type Outcome = Interfaces.OutputFlags<Interfaces.FlagInput>;

export abstract class BaseCommand extends Command {
  static override enableJsonFlag = true;

  static override baseFlags = {
    debug: Flags.boolean({ description: 'show stack traces', env: 'DCACHE_DEBUG', helpGroup: 'GLOBAL' }),
  };

  /**
   * Treats a missing argument as an error. By default oclif would read it from stdin, which may hold a value or the
   * input of a shell loop.
   */
  protected override async parse<F extends Outcome, B extends Outcome, A extends Outcome>(
    options?: Interfaces.Input<F, B, A>,
    argv?: string[],
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    for (const arg of Object.values<{ ignoreStdin?: boolean }>(options?.args ?? {})) arg.ignoreStdin = true;
    const parsed = await super.parse(options, argv).catch((error: unknown) => {
      throw isUsageError(error) ? usageError(error, this.id) : error;
    });
    const flags: Record<string, unknown> = parsed.flags;
    const basePort = flags['base-port'];
    if (typeof basePort === 'number' && parsed.metadata.flags['endpoints']?.setFromDefault === true) {
      flags['endpoints'] = defaultEndpoints(basePort).join(',');
    }
    return parsed;
  }

  /** Writes JSON without oclif's colouring, which would run regular expressions over values of many MiB. */
  protected override logJson(json: unknown): void {
    process.stdout.write(`${JSON.stringify(json, null, 2)}\n`);
  }

  /**
   * Prints a message for the operator, with the connection flags added to any commands in it. The text must not be user
   * data.
   */
  protected printNotice(message: string): void {
    this.log(withConnectionFlags(message));
  }

  /** Rethrows, so that failures are reported in one place (failure.ts), also with --json. */
  protected override catch(error: Error): Promise<never> {
    return Promise.reject(error);
  }
}

/** The flags of commands that connect to a running cluster. */
export const connectionFlags = {
  endpoints: Flags.string({
    char: 'e',
    description: 'client addresses of some or all nodes, host:port separated by commas',
    env: 'DCACHE_ENDPOINTS',
    default: () => Promise.resolve(defaultEndpoints().join(',')),
    defaultHelp: () => Promise.resolve('the default local layout'),
    helpValue: 'HOST:PORT,...',
  }),
  'base-port': Flags.integer({
    description: 'connect to the local cluster that was started with this `cluster start --base-port`',
    env: 'DCACHE_BASE_PORT',
    helpValue: 'PORT',
  }),
  ...credentialFlags,
  timeout: timeoutFlag('5s'),
};

export function timeoutFlag(byDefault: string): Interfaces.OptionFlag<string> {
  return Flags.string({
    description: 'request timeout, like 500ms or 5s',
    env: 'DCACHE_TIMEOUT',
    default: byDefault,
    helpValue: 'TIME',
  });
}
