/** Turns programs into staged batches. The simulator's steps are tiny (piece-sizes.ts), so each takes several entries. */
import { finished } from '../../src/base/paced.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { isScripted, type ScriptedTransaction } from '../../src/protocol/programs.js';
import { asStagedProgram } from '../../src/protocol/staged-program.js';
import type { World } from './world.js';

export function asStaged(request: ScriptedTransaction): ScriptedTransaction {
  const { key, requests, script } = request;
  const program = finished(
    asStagedProgram(
      requests.map((each) => each.key),
      script.program,
    ),
  );
  return { ...request, key, requests: requests.slice(0, 1), script: { ...script, program } };
}

/** Works like `asStaged` if the request is a program and the store can stage it. */
export function maybeStaged(world: World, request: KvRequest): KvRequest {
  return world.parameters.store === 'segments' && isScripted(request) ? asStaged(request) : request;
}
