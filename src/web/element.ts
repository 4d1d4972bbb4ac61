/** Creates DOM elements. Their content is always inserted as text, never as markup. */
export type Child = Node | string | number | undefined;

const nodesOf = (children: readonly Child[]): readonly (Node | string)[] =>
  children.flatMap((child) => (child === undefined ? [] : [typeof child === 'number' ? String(child) : child]));

export function element<Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  attributes: Readonly<Record<string, string>> = {},
  ...children: readonly Child[]
): HTMLElementTagNameMap[Name] {
  const created = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) created.setAttribute(attribute, value);
  created.append(...nodesOf(children));
  return created;
}

export interface TableOptions {
  /** Returns the content of a column heading. Defaults to the column's name. */
  readonly heading?: (name: string) => Child;
  readonly total?: readonly Child[];
}

/**
 * Creates an accessible table that can be scrolled and tabbed through. The first cell of a row is its heading.
 * @param words The columns that are not numeric.
 */
export function table(
  caption: string,
  head: readonly string[],
  rows: readonly (readonly Child[])[],
  words: readonly string[] = [],
  { heading = (name) => name, total }: TableOptions = {},
): HTMLElement {
  const style = (column: number): Record<string, string> =>
    words.includes(head[column] ?? '') ? { class: 'words' } : {};
  const headings = head.map((cell, i) => element('th', { scope: 'col', ...style(i) }, heading(cell)));
  const rowOf = ([first, ...cells]: readonly Child[]): HTMLElement =>
    element(
      'tr',
      {},
      element('th', { scope: 'row', ...style(0) }, first),
      ...cells.map((cell, i) => element('td', style(i + 1), cell)),
    );
  return element(
    'div',
    { class: 'table', tabindex: '0', role: 'region', 'aria-label': caption },
    element(
      'table',
      {},
      element('caption', {}, caption),
      element('thead', {}, element('tr', {}, ...headings)),
      element('tbody', {}, ...rows.map(rowOf)),
      total && element('tfoot', {}, rowOf(total)),
    ),
  );
}

/** A part of the page that is redrawn only when its data changes, so that reading or copying it is not disturbed. */
export class Panel<Data> {
  readonly node: HTMLElement;
  private readonly draw: (shown: Data) => readonly Child[];
  private last = '';

  constructor(node: HTMLElement, draw: Panel<Data>['draw']) {
    this.node = node;
    this.draw = draw;
  }

  show(shown: Data): void {
    const now = JSON.stringify(shown);
    if (now === this.last) return;
    this.last = now;
    const table = this.node.querySelector('.table');
    const scrolled = table?.scrollLeft ?? 0;
    this.node.replaceChildren(...nodesOf(this.draw(shown)));
    this.node.querySelector('.table')?.scrollTo({ left: scrolled });
  }
}
