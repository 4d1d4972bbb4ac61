/** Loads the packages with prebuilt binaries on first use, because each takes a few megabytes in every thread. */
import { createRequire } from 'node:module';
import type * as Crc32 from '@node-rs/crc32';
import type * as Xxhash from '@node-rs/xxhash';
import type * as Koffi from 'koffi';
import { DcacheError } from '../../base/errors.js';

interface Addons {
  '@node-rs/crc32': typeof Crc32;
  '@node-rs/xxhash': typeof Xxhash;
  koffi: typeof Koffi;
}

const loaded: Partial<Addons> = {};

/** Throws CONFIG_INVALID if the package or its binary for this platform is missing. */
export function loadAddon<Name extends keyof Addons>(name: Name): Addons[Name] {
  try {
    return (loaded[name] ??= createRequire(import.meta.url)(name) as Addons[Name]);
  } catch (error) {
    throw new DcacheError(
      'CONFIG_INVALID',
      `the package ${name} does not load: install dcache without --omit=optional; \`dcache doctor\` prints the command`,
      { cause: error },
    );
  }
}
