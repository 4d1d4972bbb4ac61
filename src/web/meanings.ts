/** Renders terms that show their definition on hover, tap or keyboard access. */
import { meaningOf } from '../service/reports/status/words.js';
import { element, type Child } from './element.js';

/** One popover is shared by all terms, because the terms themselves are redrawn every few seconds. */
const meaning = element('div', { class: 'meaning', popover: 'auto' });
const LARGEST_PART = 0.9;

/** @param shown The displayed text, if it differs from the term. */
export function term(word: string, shown = word): Child {
  const words = meaningOf(word);
  if (words === undefined) return shown;
  const button = element('button', { type: 'button', class: 'term', title: words }, shown);
  button.addEventListener('click', () => {
    if (!meaning.isConnected) document.body.append(meaning);
    meaning.textContent = `${word}: ${words}`;
    const { left, bottom } = button.getBoundingClientRect();
    const width = Math.min(320, innerWidth * LARGEST_PART);
    meaning.style.width = `${width}px`;
    meaning.style.left = `${Math.max(8, Math.min(left, innerWidth - width - 8))}px`;
    meaning.style.top = `${bottom + 6}px`;
    meaning.showPopover();
  });
  return button;
}
