/** This module makes user-supplied text safe to embed in messages. It is pure. */

/** The Unicode bidirectional control characters. */
const BIDI_CONTROLS = /[\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069]/g;

/**
 * Escapes bidirectional control characters, so that `gnp.exe` cannot be displayed as `exe.png`. Text longer than `max`
 * characters is truncated with an ellipsis.
 */
export function sanitizeText(text: string, max = Infinity): string {
  // Only the beginning of a long text is split into code points.
  const codePoints = text.length > max ? [...text.slice(0, 2 * (max + 1))] : [];
  const shown = codePoints.length > max ? `${codePoints.slice(0, max).join('')}…` : text;
  return shown.replace(BIDI_CONTROLS, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
