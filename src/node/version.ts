/** The version of this package. */
import { readFileSync } from 'node:fs';

export const VERSION = readVersion();

/**
 * Reads the version from package.json. An application that bundles this package into one file has no such manifest, and
 * must still start.
 */
function readVersion(): string {
  try {
    const manifest: unknown = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
    if (typeof manifest === 'object' && manifest !== null && 'version' in manifest) return String(manifest.version);
  } catch {
    // The fallback below applies.
  }
  return 'unknown';
}
