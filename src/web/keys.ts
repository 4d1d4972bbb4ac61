/**
 * Looks up a key and lists the keys with that prefix. The query is sent in the request body, to keep keys out of URLs
 * and logs.
 */
import { formatBytes, formatDuration } from '../base/amounts.js';
import { sanitizeText } from '../base/sanitize-text.js';
import type { KeyPreview, KeyPage } from '../service/key-lookup.js';
import { type Child, element, table } from './element.js';
import { term } from './meanings.js';

const MAX_WAIT_MS = 10_000;
const MAX_KEY_LENGTH = 120;

const typed = element('input', {
  type: 'search',
  id: 'key',
  autocomplete: 'off',
  autocapitalize: 'off',
  spellcheck: 'false',
});
const found = element('div', { 'aria-live': 'polite' });
const list = element('div');

export const keySearch = element(
  'div',
  {},
  element(
    'form',
    {},
    element('label', { for: 'key' }, 'Key or prefix '),
    typed,
    ' ',
    element('button', { type: 'submit' }, 'Show'),
  ),
  found,
  list,
);

/** Counts the queries, so that replies to earlier ones can be discarded. */
let queryCount = 0;

keySearch.querySelector('form')?.addEventListener('submit', (event) => {
  event.preventDefault();
  void show(typed.value);
});

async function show(key: string): Promise<void> {
  const own = ++queryCount;
  const answers = [key === '' ? Promise.resolve([]) : findKey(key), listKeys(key, 0)];
  const [one = [], others = []] = await Promise.all(answers.map(orErrorMessage));
  if (own !== queryCount) return;
  found.replaceChildren(...nodes(one));
  list.replaceChildren(...nodes(others));
  // Both may have failed for the same reason.
  const [reason, again] = [found, list].map((part) => part.querySelector('.refusal'));
  if (again && again.textContent === reason?.textContent) again.remove();
}

const nodes = (children: readonly Child[]): readonly (Node | string)[] =>
  children.flatMap((child) => (child === undefined ? [] : typeof child === 'number' ? String(child) : child));

async function orErrorMessage(answer: Promise<readonly Child[]>): Promise<readonly Child[]> {
  try {
    return await answer;
  } catch (error) {
    return [element('p', { class: 'refusal' }, error instanceof Error ? error.message : String(error))];
  }
}

async function ask<Answer extends KeyPreview | KeyPage>(path: string, query: object): Promise<Answer> {
  const response = await fetch(new URL(path, location.origin), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(query),
    signal: AbortSignal.timeout(MAX_WAIT_MS),
  });
  const answer = (await response.json()) as Answer | { readonly error: string };
  if ('error' in answer) throw new Error(answer.error);
  return answer;
}

const presentTtl = (ttlMs: number | null): string => (ttlMs === null ? 'none' : formatDuration(ttlMs));

async function findKey(key: string): Promise<readonly Child[]> {
  const { type, bytes, ttlMs, value, fields, fieldCount, isWhole } = await ask<KeyPreview>('/key.json', { key });
  const name = element('code', {}, sanitizeText(key, MAX_KEY_LENGTH));
  if (type === 'none') return [element('p', {}, 'There is no key ', name, '.')];
  const what = type === 'hash' ? `a hash of ${fieldCount} fields, ` : type === 'json' ? 'a JSON document, ' : '';
  const summary = element('p', {}, name, `: ${what}${formatBytes(bytes)}, TTL ${presentTtl(ttlMs)}`);
  const rest = isWhole ? undefined : element('p', { class: 'soft' }, 'The value is truncated.');
  if (type !== 'hash') return [summary, element('pre', { tabindex: '0' }, sanitizeText(value)), rest];
  const rows = fields.map((field) => [
    sanitizeText(field.name, MAX_KEY_LENGTH),
    sanitizeText(field.value, 10 * MAX_KEY_LENGTH),
  ]);
  return [summary, table('Fields of the hash', ['field', 'value'], rows, ['field', 'value']), rest];
}

async function listKeys(prefix: string, from: number): Promise<readonly Child[]> {
  const { keys, next } = await ask<KeyPage>('/keys.json', { prefix, from });
  const begin = prefix === '' ? 'keys' : 'keys with this prefix';
  const rows = keys.map(({ key, type, ttlMs }) => [keyButton(key), type, presentTtl(ttlMs)]);
  const isAll = from === 0 && next === 0;
  const none = isAll ? `There are no ${begin}.` : `No more ${begin} so far.`;
  const shown =
    rows.length === 0
      ? element('p', {}, none)
      : table(begin, ['key', 'type', 'TTL'], rows, ['key', 'type'], { heading: (word) => term(word) });
  return next === 0 ? [shown] : [shown, moreButton(prefix, next)];
}

function keyButton(key: string): HTMLElement {
  const button = element('button', { type: 'button', class: 'link' }, sanitizeText(key, MAX_KEY_LENGTH));
  button.addEventListener('click', () => {
    typed.value = key;
    const own = ++queryCount;
    void orErrorMessage(findKey(key)).then((shown) => {
      if (own !== queryCount) return;
      found.replaceChildren(...nodes(shown));
      found.scrollIntoView({ block: 'nearest' });
    });
  });
  return button;
}

function moreButton(prefix: string, from: number): HTMLElement {
  const button = element('button', { type: 'button' }, 'More');
  button.addEventListener('click', () => {
    const own = queryCount;
    void orErrorMessage(listKeys(prefix, from)).then((shown) => {
      if (own === queryCount) list.replaceChildren(...nodes(shown));
    });
  });
  return button;
}
