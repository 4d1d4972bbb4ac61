/** Checks the native addons. A node needs all of them but the one for Reed-Solomon. */
import { createRequire } from 'node:module';
import type * as Koffi from 'koffi';
import { asDcacheError, reasonOf } from '../../base/errors.js';
import { loadAllocator } from '../../platform/system/allocator.js';
import { loadZstandard } from '../../platform/system/zstandard.js';
import { chooseKernel } from '../../platform/threads/codec-pool/xor-kernels.js';
import { type Finding, ok, problem, warning } from './finding.js';
import { type Installation, remedyFor } from './installation.js';

/** Loads a package by name, and throws if it cannot. */
type Load = (name: string) => unknown;

const REED_SOLOMON = '@ronomon/reed-solomon';
const OTHER_PLATFORM = 'run nodes on macOS or on Linux with glibc, on x64 or arm64';

export function checkAddons(installation: Installation, load: Load = createRequire(import.meta.url)): Finding[] {
  return [
    checkLog(installation, load),
    checkCodec(installation, load),
    checkAllocator(installation, load),
    checkZstandard(installation, load),
    checkHash('xxhash', 'DIGEST', installation, load),
    checkHash('crc32', 'the checksums of the Raft log', installation, load),
  ];
}

function checkLog(installation: Installation, load: Load): Finding {
  const reason = loadProblem(load, 'lmdb');
  if (reason === undefined) return ok('lmdb', 'the native addon loads');
  return problem('lmdb', `the Raft log cannot be stored: ${reason}`, remedyFor(installation, 'lmdb', true));
}

function checkCodec(installation: Installation, load: Load): Finding {
  const { addonProblem } = chooseKernel(() => load(REED_SOLOMON));
  if (addonProblem === null) return ok('reed-solomon', 'the native addon loads and works');
  return warning(
    'reed-solomon',
    `a slower implementation replaces the addon, whose build needs Python, make and a C++ compiler: ${firstLine(addonProblem)}`,
    remedyFor(installation, REED_SOLOMON, true),
  );
}

function checkAllocator(installation: Installation, load: Load): Finding {
  const missing = loadProblem(load, 'koffi');
  if (missing !== undefined)
    return problem('koffi', `a node cannot lock its data directory: ${missing}`, remedyFor(installation, 'koffi'));
  const { problem: reason } = loadAllocator(load);
  if (reason === undefined) return ok('koffi', 'nodes return free memory to the operating system');
  return warning(
    'koffi',
    `nodes stay at their peak memory, and cannot return it to the operating system: ${reason}`,
    OTHER_PLATFORM,
  );
}

function checkZstandard(installation: Installation, load: Load): Finding {
  const missing = loadProblem(load, 'koffi');
  if (missing !== undefined)
    return problem('zstandard', `a node cannot call the library: ${missing}`, remedyFor(installation, 'koffi'));
  try {
    loadZstandard({ koffi: load('koffi') as typeof Koffi });
    return ok('zstandard', 'the native library loads');
  } catch (error) {
    const { cause = error } = asDcacheError(error);
    return problem('zstandard', `a node does not start: ${firstLine(cause)}`, OTHER_PLATFORM);
  }
}

function checkHash(check: string, purpose: string, installation: Installation, load: Load): Finding {
  const name = `@node-rs/${check}`;
  if (loadProblem(load, name) === undefined) return ok(check, 'the native addon loads');
  // The package's own error always blames a bug in npm.
  const message = `the native addon does not load, so a node cannot compute ${purpose}`;
  return problem(check, message, remedyFor(installation, name));
}

function loadProblem(load: Load, name: string): string | undefined {
  try {
    load(name);
    return undefined;
  } catch (error) {
    return firstLine(error);
  }
}

function firstLine(error: unknown): string {
  return reasonOf(error).split('\n')[0] ?? '';
}
