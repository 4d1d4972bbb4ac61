/** Checks the names and types of a node's settings, alike for the configuration file and the options of `startNode`. */
import { distance } from 'fastest-levenshtein';
import { DcacheError } from '../../base/errors.js';
import type { NodeOptions } from './node-options.js';
import { SETTING_NAMES, settingOf, type Kind, type SettingName } from './settings.js';

/** The fields of NodeOptions that are not settings. */
const CONTEXT_FIELDS: readonly string[] = ['origins', 'worker', 'configFile'] satisfies (keyof NodeOptions)[];

export interface Field {
  readonly name: string;
  readonly value: unknown;
  /** The value for a setting that takes text, with numbers and booleans as the user wrote them. */
  readonly written: unknown;
}

/** Reads whatever an application has passed as options. `undefined` and `null` mean the default. Throws CONFIG_INVALID. */
export function readOptions(given: unknown): NodeOptions {
  const invalid = (problem: string): DcacheError => new DcacheError('CONFIG_INVALID', `startNode: ${problem}`);
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw invalid("expected an object of settings, like { mode: 'raft', nodes: 1 }");
  const options: Record<string, unknown> = {};
  for (const [name, value] of Object.entries<unknown>({ ...given })) {
    if (value === undefined || value === null) continue;
    if (CONTEXT_FIELDS.includes(name)) options[name] = value;
    else addField(options, { name, value, written: Array.isArray(value) ? value.map(asText) : asText(value) }, invalid);
  }
  return options;
}

function asText(value: unknown): unknown {
  return Number.isFinite(value) || typeof value === 'boolean' ? String(value) : value;
}

/**
 * Adds a field to `options`, and returns the name of its setting.
 * @param invalid Makes the error to throw for a problem.
 */
export function addField(
  options: Record<string, unknown>,
  field: Field,
  invalid: (problem: string) => DcacheError,
): SettingName {
  const name = fieldOf(field.name);
  if (name === undefined) throw invalid(unknownField(field.name));
  if (name in options) throw invalid(`${name} is set twice`);
  const { kind } = settingOf(name);
  const value = asKind(kind, field);
  if (!isOfKind(kind, value)) throw invalid(`${name} must be ${describeKind(kind, name)}`);
  options[name] = value;
  return name;
}

const normalizeName = (name: string): string => name.toLowerCase().replace(/[-_ ]/g, '');
const BY_NORMALIZED_NAME: ReadonlyMap<string, SettingName> = new Map(
  SETTING_NAMES.map((name) => [normalizeName(name), name]),
);
/** The largest edit distance that counts as a typo. */
const MAX_DISTANCE = 2;

/** Looks up a setting, accepting both maxMemory and the flag spelling max-memory. */
function fieldOf(name: string): SettingName | undefined {
  return BY_NORMALIZED_NAME.get(normalizeName(name));
}

function unknownField(name: string): string {
  const near = SETTING_NAMES.filter((known) => distance(normalizeName(name), normalizeName(known)) <= MAX_DISTANCE);
  return (
    `unknown field "${name}"; ` +
    `${near.length > 0 ? `did you mean ${near.join(' or ')}?` : `the fields are ${SETTING_NAMES.join(', ')}`}`
  );
}

/** Converts a scalar to the kind of its setting, so that quotes make no difference. Anything else is returned as it is. */
function asKind(kind: Kind, { value, written }: Field): unknown {
  switch (kind) {
    case 'whole number':
      return typeof value === 'string' && /^[-+]?\d+$/.test(value) ? Number(value) : value;
    case 'true or false':
      return typeof value === 'string' && /^(?:true|false)$/i.test(value) ? value.toLowerCase() === 'true' : value;
    case 'text':
    case 'list of texts':
      return written;
    case 'text or whole number':
      return value;
  }
}

function describeKind(kind: Kind, name: SettingName): string {
  if (kind === 'list of texts') return `a list, such as: ${name}: [n1=10.0.0.1:7201, n2=10.0.0.2:7201]`;
  return kind === 'true or false' ? kind : `a ${kind}`;
}

function isOfKind(kind: Kind, value: unknown): boolean {
  switch (kind) {
    case 'text':
      return typeof value === 'string';
    case 'whole number':
      return Number.isSafeInteger(value);
    case 'text or whole number':
      return typeof value === 'string' || Number.isSafeInteger(value);
    case 'true or false':
      return typeof value === 'boolean';
    case 'list of texts':
      return Array.isArray(value) && value.every((item) => typeof item === 'string');
  }
}
