/** Collects the copyright notices and licences of third-party code, which must accompany every copy of it. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ROOT } from './files.mjs';
import { ToolError } from './run.mjs';

export const NOTICES_FILE = 'THIRD-PARTY-NOTICES.txt';

const LICENCE_FILE = /^(?:licen[cs]e|copying|copyright|notice)(?!.*\.(?:[cm]?[jt]s|json|html)$)/i;
const RULE = '='.repeat(80);

/** @typedef {{title: string, licence: string, text: string, hasTerms: boolean}} Notice */

/**
 * Lists the files of a package without its nested packages. Paths begin with a slash.
 * @param {string} folder
 * @returns {{path: string, from: string}[]}
 */
export function filesOfPackage(folder, below = '') {
  return readdirSync(join(folder, below), { withFileTypes: true }).flatMap((entry) => {
    const path = `${below}/${entry.name}`;
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : filesOfPackage(folder, path);
    return [{ path, from: join(folder, path) }];
  });
}

/**
 * Reads a package's licence files, including those of the libraries that it vendors. A package without any is
 * represented by its author and by the copyright headers of its sources.
 * @param {string} folder
 * @returns {Notice}
 */
export function noticeOfPackage(folder) {
  const { name, version, author, license = '' } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const files = filesOfPackage(folder).sort((a, b) => a.path.length - b.path.length);
  const read = (pattern) =>
    files.filter(({ path }) => pattern.test(basename(path))).map(({ from }) => readFileSync(from, 'utf8').trim());
  const texts = read(LICENCE_FILE);
  const hasTerms = texts.length > 0;
  if (!hasTerms) {
    const headers = read(/\.[cm]?js$/).flatMap((source) => /^(?:\/\/.*\n)+|^\/\*[^]*?\*\//.exec(source) ?? []);
    texts.push(`Copyright ${author?.name ?? author ?? `the authors of ${name}`}`);
    texts.push(...headers.filter((header) => /copyright/i.test(header)));
  }
  return { title: `${name} ${version}`, licence: license, text: [...new Set(texts)].join('\n\n'), hasTerms };
}

/**
 * @param {string} title
 * @param {string} licence An SPDX identifier.
 * @param {string} path
 * @returns {Notice}
 */
export function noticeOfFile(title, licence, path) {
  return { title, licence, text: readFileSync(path, 'utf8').trim(), hasTerms: true };
}

/**
 * Throws unless the terms of every licence are among the notices.
 * @param {Notice[]} notices
 */
export function renderNotices(notices) {
  const reference = (title, licence) => {
    const other = notices.find((notice) => notice.hasTerms && licence !== '' && notice.licence === licence);
    if (other === undefined) throw new ToolError(`The terms of the licence "${licence}" of ${title} are missing.`);
    return `The terms of ${licence} are reproduced under ${other.title}.`;
  };
  const sections = notices.map(({ title, licence, text, hasTerms }) => {
    const identifiers = hasTerms ? [] : licence.replace(/[()]/g, '').split(/ (?:AND|OR) /);
    const references = identifiers.map((identifier) => reference(title, identifier));
    return `${[`${RULE}\n${title}\n${RULE}`, text, ...references].join('\n\n')}\n\n`;
  });
  return [...new Set(sections)].sort().join('');
}

/** @param {string[]} inputs The bundled files, as paths from the project root. */
export function noticesOfInputs(inputs) {
  const folders = new Set(inputs.flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  return [...folders].map((folder) => noticeOfPackage(join(ROOT, folder)));
}

/**
 * Writes the notices of the bundle.
 * @param {string[]} inputs See `noticesOfInputs`.
 */
export function writeBundleNotices(inputs) {
  const notices = noticesOfInputs(inputs);
  // The two packages that contain this library ship without its notice.
  notices.push(noticeOfFile('libzstd', 'BSD-3-Clause', join(ROOT, 'bin/tooling/libzstd-notice.txt')));
  const head = 'dcache includes or is installed with the following software.\n\n';
  writeFileSync(join(ROOT, 'bundle', NOTICES_FILE), head + renderNotices(notices));
}
