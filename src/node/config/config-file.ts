/**
 * Reads a node's configuration file, which is YAML and so may also be JSON. Its fields are the flags of `node start` in
 * camel case. Each problem is reported with the file, line, field and allowed values. Problems that only resolveConfig
 * detects use the origin recorded here.
 */
import { readFileSync } from 'node:fs';
import { isMap, isScalar, isSeq, LineCounter, parseDocument, type Document, type Node as YamlNode } from 'yaml';
import { distance } from 'fastest-levenshtein';
import { DcacheError, reasonOf } from '../../base/errors.js';
import type { NodeOptions } from './node-options.js';
import { SETTING_NAMES, settingOf, type Kind, type SettingName } from './settings.js';
import { decodeText, UnreadableText } from './text-encoding.js';

/** The size limit is many times what all fields need. YAML parsing time can grow quadratically. */
const MAX_FILE_BYTES = 64 * 1024;

/**
 * Reads the file. Throws CONFIG_INVALID. Only the types of values are checked here; resolveConfig validates their
 * content.
 */
export function readConfigFile(path: string): NodeOptions {
  return parseConfig(path, readText(path));
}

export function parseConfig(path: string, source: string): NodeOptions {
  const text = asPlainText(source);
  if (text.length > MAX_FILE_BYTES)
    throw invalid(path, 1, `the file is too large: at most ${MAX_FILE_BYTES} bytes are read`);
  const lines = new LineCounter();
  const document = parseDocument(text, { lineCounter: lines, logLevel: 'error' });
  const problem = document.errors[0];
  if (problem !== undefined)
    throw invalid(path, lines.linePos(problem.pos[0]).line, problem.message.split('\n')[0] ?? 'not YAML');
  if (document.contents === null) return {};
  if (!isMap(document.contents)) throw invalid(path, 1, 'expected lines like `mode: raft`, one setting each');

  const values = valuesOf(path, document);
  const options: Record<string, unknown> = {};
  const origins: Partial<Record<SettingName, string>> = {};
  for (const pair of document.contents.items) {
    const name = isScalar(pair.key) ? String(pair.key.value) : '';
    const line = lineOf(pair.key, lines);
    const key = fieldOf(name);
    if (key === undefined) throw invalid(path, line, unknownField(name));
    if (key in options) throw invalid(path, line, `${key} is set twice`);
    options[key] = checkKind(path, line, key, asKind(settingOf(key).kind, values[name], pair.value));
    origins[key] = `${path}, line ${line}: ${key}`;
  }
  return { ...options, origins };
}

/**
 * Converts the document to plain values. Throws CONFIG_INVALID for an unresolved alias or excessive alias expansion.
 */
function valuesOf(path: string, document: Document): Readonly<Record<string, unknown>> {
  try {
    return document.toJS() as Record<string, unknown>;
  } catch (error) {
    if (!(error instanceof ReferenceError)) throw error;
    throw invalid(path, 1, error.message);
  }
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

/**
 * Normalises what YAML does not recognise: classic Mac line endings, and no-break spaces around names and values, as
 * copied from web pages.
 */
function asPlainText(text: string): string {
  return text
    .replace(/\r\n?/g, '\n')
    .replace(/^[ \u00a0]+|:[ \u00a0]+|[ \u00a0]+$/gm, (spaces) => spaces.replaceAll('\u00a0', ' '));
}

/** Converts a scalar to the kind of its setting, so that quotes make no difference. Anything else is returned as it is. */
function asKind(kind: Kind, value: unknown, node: unknown): unknown {
  switch (kind) {
    case 'whole number':
      return typeof value === 'string' && /^[-+]?\d+$/.test(value) ? Number(value) : value;
    case 'true or false':
      return typeof value === 'string' && /^(?:true|false)$/i.test(value) ? value.toLowerCase() === 'true' : value;
    case 'text':
      // The source keeps what parsing loses, as in `zone: 01`.
      return (typeof value === 'number' || typeof value === 'boolean') && isScalar(node) ? node.source : value;
    case 'list of texts':
      return Array.isArray(value) && isSeq(node) ? value.map((item, i) => asKind('text', item, node.items[i])) : value;
    case 'text or whole number':
      return value;
  }
}

function checkKind(path: string, line: number, field: SettingName, value: unknown): unknown {
  const { kind } = settingOf(field);
  if (isOfKind(kind, value)) return value;
  const needed =
    kind === 'list of texts'
      ? `a list, such as: ${field}: [n1=10.0.0.1:7201, n2=10.0.0.2:7201]`
      : kind === 'true or false'
        ? kind
        : `a ${kind}`;
  throw invalid(path, line, `${field} must be ${needed}`);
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

function readText(path: string): string {
  try {
    return decodeText(readFileSync(path));
  } catch (error) {
    if (error instanceof UnreadableText)
      throw new DcacheError('CONFIG_INVALID', `${path}: ${error.message}; save it as UTF-8`);
    const reason = reasonOf(error);
    throw new DcacheError('CONFIG_INVALID', `the configuration file cannot be read: ${reason}`, { cause: error });
  }
}

function lineOf(node: unknown, lines: LineCounter): number {
  const range = (node as YamlNode | undefined)?.range;
  return range === null || range === undefined ? 1 : lines.linePos(range[0]).line;
}

function invalid(path: string, line: number, what: string): DcacheError {
  return new DcacheError('CONFIG_INVALID', `${path}, line ${line}: ${what}`);
}
