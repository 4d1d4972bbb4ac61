/** Defines a node's start options: one value for each setting that the operator has specified. */
import type { SettingName, SETTINGS } from './settings.js';

/** Maps each kind of setting to its value type. */
interface ValueOf {
  readonly text: string;
  readonly 'whole number': number;
  readonly 'text or whole number': string | number;
  readonly 'list of texts': readonly string[];
  readonly 'true or false': boolean;
}

type Values = { readonly [Name in SettingName]?: ValueOf[(typeof SETTINGS)[Name]['kind']] | undefined };

/**
 * The options as given, before defaults. Field names match the configuration file; flags use the same words with
 * dashes.
 */
export interface NodeOptions extends Values {
  /** How messages refer to options that were not given as flags, such as "dcache.yaml, line 3: tickMs". */
  readonly origins?: Readonly<Partial<Record<SettingName, string>>> | undefined;
  /** Which of the machine's workers this process is, counted from 1. The supervisor sets it. */
  readonly worker?: number | undefined;
  /** The file that these origins refer to. */
  readonly configFile?: string | undefined;
}
