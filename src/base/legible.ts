/** This module makes user-supplied text safe to embed in messages. It is pure. */

/** The Unicode bidirectional control characters. */
const TURNS = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

/**
 * Escapes bidirectional control characters, so that `gnp.exe` cannot be displayed as `exe.png`. Text longer than `most`
 * characters is truncated with an ellipsis.
 */
export function legible(text: string, most = Infinity): string {
  // Only the beginning of a long text is split into code points.
  const signs = text.length > most ? [...text.slice(0, 2 * (most + 1))] : [];
  const shown = signs.length > most ? `${signs.slice(0, most).join('')}…` : text;
  return shown.replace(TURNS, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
