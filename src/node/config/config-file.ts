/**
 * Reads a node's configuration file, which is YAML and so may also be JSON. Its fields are the flags of `node start` in
 * camel case. Each problem is reported with the file, line, field and allowed values. Problems that only resolveConfig
 * detects use the origin recorded here.
 */
import { readFileSync } from 'node:fs';
import { isMap, isScalar, isSeq, LineCounter, parseDocument, type Document, type Node as YamlNode } from 'yaml';
import { DcacheError, reasonOf } from '../../base/errors.js';
import type { NodeOptions } from './node-options.js';
import { addField } from './option-fields.js';
import type { SettingName } from './settings.js';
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
    const field = { name, value: values[name], written: asWritten(values[name], pair.value) };
    const key = addField(options, field, (problem) => invalid(path, line, problem));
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

/**
 * Normalises what YAML does not recognise: classic Mac line endings, and no-break spaces around names and values, as
 * copied from web pages.
 */
function asPlainText(text: string): string {
  return text
    .replace(/\r\n?/g, '\n')
    .replace(/^[ \u00a0]+|:[ \u00a0]+|[ \u00a0]+$/gm, (spaces) => spaces.replaceAll('\u00a0', ' '));
}

/** Replaces numbers and booleans by their source, which keeps what parsing loses, as in `zone: 01`. */
function asWritten(value: unknown, node: unknown): unknown {
  if (Array.isArray(value) && isSeq(node)) return value.map((item, i) => asWritten(item, node.items[i]));
  return (typeof value === 'number' || typeof value === 'boolean') && isScalar(node) ? node.source : value;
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
