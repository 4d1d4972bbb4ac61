/** Reads oclif's manifest of this build or of a release. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The part of the manifest that tests use. */
export interface Manifest {
  readonly commands: Readonly<Record<string, ManifestCommand>>;
}

export interface ManifestCommand {
  readonly aliases: readonly string[];
  readonly args: Readonly<Record<string, { readonly required?: boolean }>>;
  readonly flags: Readonly<Record<string, ManifestFlag>>;
}

export interface ManifestFlag {
  readonly type: string;
  readonly char?: string;
  readonly env?: string;
  readonly options?: readonly string[];
}

/** @param folder The directory of a release, or the project root. */
export function readManifest(folder: string): Manifest {
  return JSON.parse(readFileSync(join(folder, 'oclif.manifest.json'), 'utf8')) as Manifest;
}
