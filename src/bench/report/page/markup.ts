/**
 * Builds HTML and SVG as text. Values inserted into a template are escaped unless they are already markup, so report
 * content cannot inject markup.
 */

export class Markup {
  readonly text: string;

  private constructor(text: string) {
    this.text = text;
  }

  /** Wraps text without escaping it. Use it only for the page's constant parts, such as its style sheet. */
  static trusted(text: string): Markup {
    return new Markup(text);
  }
}

/** A value for a template. Undefined inserts nothing. */
export type Insert = string | number | Markup | readonly Markup[] | undefined;

/**
 * A template tag that treats the literal parts as markup and escapes the inserted values. Attribute values must be in
 * double quotes.
 */
export function markup(parts: TemplateStringsArray, ...inserts: readonly Insert[]): Markup {
  return Markup.trusted(parts.map((part, i) => part + (i < inserts.length ? textOf(inserts[i]) : '')).join(''));
}

function textOf(insert: Insert): string {
  if (insert === undefined) return '';
  if (insert instanceof Markup) return insert.text;
  if (typeof insert === 'string') return escaped(insert);
  if (typeof insert === 'number') return String(insert);
  return insert.map(({ text }) => text).join('');
}

const ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
  '`': '&#96;',
};

/**
 * Escapes text for HTML. Control characters, which HTML forbids, and bidirectional control characters become U+FFFD.
 */
function escaped(text: string): string {
  return text
    .replace(/[&<>"'`]/g, (character) => ENTITIES[character] ?? '')
    .replace(/[^\P{Cc}\n\t]|[\u202a-\u202e\u2066-\u2069]/gu, '\ufffd');
}
