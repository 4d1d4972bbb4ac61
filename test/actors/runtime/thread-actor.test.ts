/** Tests the guarantees that an actor in its own thread gives to the holder of a ref. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import { handOver } from '../../../src/actors/runtime/hand-over.js';
import { ThreadActor, type ThreadActorDeps } from '../../../src/actors/runtime/thread-actor.js';
import { DcacheError } from '../../../src/base/errors.js';
import { requireBuild } from '../../support/dist.js';
import { waitFor } from '../../support/wait-for.js';
import type { Probe, ProbeEvent, ProbeOptions } from './fixtures/probe-thread.mjs';

beforeAll(requireBuild);

const running: ThreadActor<Probe, ProbeEvent>[] = [];

afterEach(async () => {
  await Promise.allSettled(running.splice(0).map((actor) => actor.stop()));
});

async function start(options: ProbeOptions = {}, changed: Partial<ThreadActorDeps<ProbeOptions, ProbeEvent>> = {}) {
  const events: ProbeEvent[] = [];
  const failures: DcacheError[] = [];
  const actor = await ThreadActor.start<Probe, ProbeOptions, ProbeEvent>({
    name: 'probe',
    entry: new URL('./fixtures/probe-thread.mjs', import.meta.url),
    options,
    drainMs: 5_000,
    endMs: 50,
    onEvents: (batch) => events.push(...batch),
    onFailure: (error) => failures.push(error),
    onStuck: () => undefined,
    ...changed,
  });
  running.push(actor);
  return { actor, ref: actor.ref, events, failures };
}

async function rejection(promise: Promise<unknown>): Promise<DcacheError> {
  const error: unknown = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (!(error instanceof DcacheError)) throw new Error(`not rejected with a DcacheError: ${String(error)}`);
  return error;
}

describe('a one-way message', () => {
  test('stays in order with calls, and is acknowledged before many are queued', async () => {
    const { actor, ref } = await start();
    let taken = 0;
    for (let i = 0; i < 20; i++) actor.tell('add', 1, () => taken++);
    await expect(ref.add(1)).resolves.toBe(21);
    await waitFor('all messages are acknowledged', () => taken === 20);
    expect([actor.pendingMessages(), actor.pendingBytes()]).toEqual([0, 0]);
  });

  test('fails the actor if it is refused', async () => {
    const { actor, failures } = await start();
    actor.tell('refuse', undefined);
    await waitFor('the actor has failed', () => failures.length === 1);
    expect(failures[0]?.code).toBe('VALUE_TOO_LARGE');
  });
});

describe('a message', () => {
  test("is answered with its method's return value, in arrival order", async () => {
    const { ref } = await start();
    await expect(Promise.all([ref.add(1), ref.add(2), ref.add(3)])).resolves.toEqual([1, 3, 6]);
  });

  test('may be refused with an error that keeps its class, code and message', async () => {
    const { ref, failures } = await start();
    for (const error of await Promise.all([ref.refuse(), ref.refuseSlowly()].map(rejection))) {
      expect(error.code).toBe('VALUE_TOO_LARGE');
      expect(error.message).toBe('value has 2 bytes, the limit is 1');
      expect(error.stack).toContain('probe-thread.mjs');
    }
    await expect(ref.add(1)).resolves.toBe(1);
    expect(failures).toEqual([]);
  });

  test('does not hold up the next one while its answer takes longer', async () => {
    const { ref } = await start();
    const [answer, refusal] = [ref.waitFor('gate'), rejection(ref.waitFor('other'))];
    await expect(ref.add(1)).resolves.toBe(1);
    await ref.release('gate');
    await expect(answer).resolves.toBe('gate');
    await ref.refuseLater('other');
    expect((await refusal).code).toBe('NO_LEADER');
  });

  test('transfers the buffers that are handed over, and copies the others', async () => {
    const { ref } = await start();
    const [copied, moved] = [new Uint8Array([1, 2, 3]), new Uint8Array([4, 5, 6])];
    await expect(ref.echo(copied)).resolves.toEqual(copied);
    await expect(ref.echo(handOver(moved, [moved.buffer]))).resolves.toEqual(new Uint8Array([4, 5, 6]));
    expect([copied.length, moved.length]).toEqual([3, 0]);
    await expect(ref.fill(3, 9)).resolves.toEqual(new Uint8Array([9, 9, 9]));
  });

  test('or answer that cannot be cloned is refused, and the actor continues', async () => {
    const { ref, failures } = await start();
    for (const error of await Promise.all([ref.echo(() => undefined), ref.answerFunction()].map(rejection))) {
      expect(error.code).toBe('INTERNAL');
      expect(error.message).toContain('plain data');
    }
    await expect(ref.add(1)).resolves.toBe(1);
    expect(failures).toEqual([]);
  });

  test('above the limit is refused immediately, and the next is accepted after an answer', async () => {
    const { ref } = await start({}, { maxMessages: 2 });
    const gate = ref.waitFor('gate');
    const release = ref.release('gate');
    const error = await rejection(ref.add(1));
    expect(error.code).toBe('OVERLOADED');
    expect(error.message).toMatch(/mailbox of probe is full: 2 messages .* retry later/);
    await Promise.all([gate, release]);
    await expect(ref.add(1)).resolves.toBe(1);
  });

  test('counts with its bytes until it is answered', async () => {
    const sizeOf = (_method: string, [value]: readonly unknown[]) => (value instanceof Uint8Array ? value.length : 0);
    const { actor, ref } = await start({}, { maxBytes: 1_000, sizeOf });
    const echoed = ref.echo(new Uint8Array(500));
    const error = await rejection(ref.echo(new Uint8Array(500)));
    expect(error.code).toBe('OVERLOADED');
    expect(error.message).toContain('1000 bytes');
    expect(actor.pendingBytes()).toBeGreaterThan(500);
    await echoed;
    expect([actor.pendingMessages(), actor.pendingBytes()]).toEqual([0, 0]);
  });
});

test('events come in order, and before the answer to the message during which they were emitted', async () => {
  const { ref, events } = await start();
  expect(events).toEqual(['made']);
  await ref.emit(3);
  expect(events).toEqual(['made', 0, 1, 2]);
  await ref.emitLater('later');
  await waitFor('the event emitted outside a message', () => events.includes('later'));
});

describe('an actor that fails', () => {
  test.each([
    ['by an exception', 'crash', /cannot read properties/, 'INTERNAL'],
    ['by an error of a broken node', 'fillDisk', /no space left/, 'DISK_FULL'],
    ['by an event that is not plain data', 'emitFunction', /could not be cloned/, 'INTERNAL'],
    ['by its own word', 'crashOutsideMessage', /timer went wrong/, 'INTERNAL'],
    ['by process.exit', 'endThread', /exited with code 7/, 'INTERNAL'],
    ['by an uncaught exception', 'throwUncaught', /nobody catches this/, 'INTERNAL'],
    ['by an uncaught DcacheError', 'throwUncaughtDcacheError', /no space left/, 'DISK_FULL'],
  ] as const)('%s rejects pending calls and fails the node', async (_how, method, reason, code) => {
    const { ref, failures } = await start();
    const answer = rejection(ref.waitFor('gate'));
    const last = ref[method]();
    expect((await answer).code).toBe('OUTCOME_UNKNOWN');
    await Promise.allSettled([last]);
    expect(failures).toHaveLength(1);
    expect(failures[0]?.message).toMatch(reason);
    expect(failures[0]?.code).toBe(code);
    expect((await rejection(ref.add(1))).code).toBe('SHUTTING_DOWN');
  });

  test('has closed its listeners before its owner terminates the thread', async () => {
    const hungUp = new Int32Array(new SharedArrayBuffer(4));
    const seen: number[] = [];
    const { ref } = await start({ hungUp }, { onFailure: () => seen.push(Atomics.load(hungUp, 0)) });
    await rejection(ref.crash());
    expect(seen).toEqual([1]);
  });

  test('right after a reply still delivers that reply', async () => {
    for (let i = 0; i < 5; i++) {
      const { ref, failures } = await start();
      await expect(ref.answerAndEndThread()).resolves.toBe('answered');
      await waitFor('the failure', () => failures.length === 1);
    }
  });
});

describe('an actor that cannot be created', () => {
  test('reports the reason with its error code', async () => {
    const error = await rejection(start({ refuseToStart: true }));
    expect(error.code).toBe('DATA_CORRUPT');
    expect(error.message).toBe('folder /x is corrupt');
    expect(error.cause).toMatchObject({ message: 'page 3' });
  });

  test('names a missing entry point', async () => {
    const entry = new URL('./fixtures/nowhere.mjs', import.meta.url);
    await expect(start({}, { entry })).rejects.toThrow(/nowhere\.mjs/);
  });
});

describe('a stop', () => {
  test('lets the actor handle accepted messages and dispose of itself, and rejects later ones', async () => {
    const { actor, ref, events } = await start();
    const [answers, waiting] = [[ref.add(1), ref.add(1)], rejection(ref.waitFor('gate'))];
    const stopped = actor.stop();
    expect((await rejection(ref.add(1))).code).toBe('SHUTTING_DOWN');
    await expect(Promise.all(answers)).resolves.toEqual([1, 2]);
    expect((await waiting).code).toBe('SHUTTING_DOWN');
    await stopped;
    expect(events.at(-1)).toBe('disposed');
    await actor.stop();
  });

  test('that does not finish is abandoned after the drain time', async () => {
    const { actor, ref } = await start({ hangInDispose: true }, { drainMs: 20 });
    const answer = rejection(ref.waitFor('gate'));
    expect((await rejection(actor.stop())).message).toContain('20 ms');
    expect((await answer).code).toBe('OUTCOME_UNKNOWN');
  });

  test('is reported as stuck while its thread cannot be interrupted', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-stuck-'));
    const file = join(folder, 'go on');
    const { actor, ref } = await start({}, { drainMs: 50, endMs: 50, onStuck: () => writeFileSync(file, '') });
    const blocked = rejection(ref.blockUntil(file));
    expect(await rejection(actor.stop())).toMatchObject({ code: 'INTERNAL' });
    expect(existsSync(file)).toBe(true);
    expect(await blocked).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    rmSync(folder, { recursive: true });
  });

  test('reports an exception of dispose', async () => {
    const { actor } = await start({ disposeThrows: true });
    expect((await rejection(actor.stop())).message).toContain('cannot close');
  });
});

test('a thread that hangs while it starts is terminated', async () => {
  const entry = new URL('./fixtures/hanging-thread.mjs', import.meta.url);
  await expect(start({}, { entry, startMs: 50 })).rejects.toThrow('the thread of probe did not start within 50 ms');
});
