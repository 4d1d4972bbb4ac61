/** Renders terms that show their definition on hover, tap or keyboard access. */
import { definitionOf } from '../service/reports/status/glossary.js';
import { element, type Child } from './element.js';

/** One popover is shared by all terms, because the terms themselves are redrawn every few seconds. */
const popover = element('div', { class: 'meaning', popover: 'auto' });
const MAX_SIZE_RATIO = 0.9;

/** @param shown The displayed text, if it differs from the term. */
export function term(word: string, shown = word): Child {
  const words = definitionOf(word);
  if (words === undefined) return shown;
  const button = element('button', { type: 'button', class: 'term', title: words }, shown);
  button.addEventListener('click', () => {
    if (!popover.isConnected) document.body.append(popover);
    popover.textContent = `${word}: ${words}`;
    const { left, bottom } = button.getBoundingClientRect();
    const width = Math.min(320, innerWidth * MAX_SIZE_RATIO);
    popover.style.width = `${width}px`;
    popover.style.left = `${Math.max(8, Math.min(left, innerWidth - width - 8))}px`;
    popover.style.top = `${bottom + 6}px`;
    popover.showPopover();
  });
  return button;
}
