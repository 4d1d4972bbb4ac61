import { beforeEach, expect, test } from 'vitest';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { DataSide } from '../../../src/actors/raft-mode/data-side.js';
import { Router } from '../../../src/actors/raft-mode/raft-router.js';
import { StateMachine } from '../../../src/actors/raft-mode/state-machine.js';
import type { WrittenSnapshot, SnapshotFile } from '../../../src/actors/snapshots/snapshot-files.js';
import { DcacheError } from '../../../src/base/errors.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { eventLoopScheduler } from '../../../src/base/scheduling/scheduler.js';
import type { Entry } from '../../../src/core/raft/types.js';
import { encodeWriteBatch } from '../../../src/core/store/log/write-batch.js';
import { NO_LIMIT } from '../../../src/core/store/reclaim/memory-limiter.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { MapStore } from '../../oracle/map-store.js';
import { headerAt } from '../../support/batch-header.js';
import { MemorySnapshotFiles } from '../../support/memory-snapshot-files.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { waitFor } from '../../support/wait-for.js';
import { localContainment } from '../../support/containment.js';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

class Fixture {
  readonly files: MemorySnapshotFiles;
  readonly stateMachine = new StateMachine(new MapStore());
  readonly written: (WrittenSnapshot | undefined)[] = [];
  readonly failures: unknown[] = [];
  readonly side: DataSide;

  constructor(files = new MemorySnapshotFiles()) {
    this.files = files;
    const router = new Router({
      containment: localContainment(),
      stateMachine: this.stateMachine,
      forwarder: {
        forward: (...[, , , caller]) => caller.onFailure(new DcacheError('UNREACHABLE', 'there is nobody')),
      },
      scheduler: new VirtualScheduler(),
      workingMemory: new WorkingMemory({ scheduler: new VirtualScheduler() }),
      wallMs: () => 0,
      memoryRules: NO_LIMIT,
      logger: NULL_LOGGER,
      submit: () => undefined,
    });
    this.side = new DataSide({
      containment: localContainment(),
      wallMs: () => 0,
      scheduler: eventLoopScheduler,
      router,
      stateMachine: this.stateMachine,
      files,
      logger: NULL_LOGGER,
      onSnapshotWritten: (written) => this.written.push(written),
      onFailure: (error) => this.failures.push(error),
    });
  }

  value(key: string): string | undefined {
    const reply = this.stateMachine.store.read({ type: 'get', key: bytes(key) }, 0);
    return reply.type === 'get' && reply.value !== null ? new TextDecoder().decode(reply.value) : undefined;
  }

  /** Takes a snapshot, in the form that the control side receives. */
  async cut(): Promise<WrittenSnapshot> {
    this.side.onEvents([{ type: 'snapshot-due' }]);
    await waitFor('the snapshot is written', () => this.written.length > 0);
    const written = this.written.pop();
    if (written === undefined) throw new Error('the snapshot was not written');
    return written;
  }
}

function setEntry(index: number, key: string, value: string): Entry {
  const write = {
    type: 'set',
    key: bytes(key),
    value: bytes(value),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  } as const;
  return {
    term: 1,
    index,
    type: 'normal',
    data: encodeWriteBatch({ ...headerAt(1), writes: [write] }),
  };
}

const committed = (...entries: Entry[]): ControlEvent => ({ type: 'committed', entries });
const restore = ({ index, term, file }: WrittenSnapshot): ControlEvent => ({ type: 'restore', index, term, file });

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture();
});

test('a snapshot holds the state of its index, whatever is applied while it is written', async () => {
  fixture.side.onEvents([
    committed(setEntry(1, 'fruit', 'cherry')),
    { type: 'snapshot-due' },
    committed(setEntry(2, 'fruit', 'plum')),
  ]);
  await waitFor('the snapshot is written', () => fixture.written.length > 0);
  const written = fixture.written[0];
  expect(written).toMatchObject({ index: 1, term: 1 });
  expect(fixture.value('fruit')).toBe('plum');

  const other = new Fixture(fixture.files);
  if (written !== undefined) other.side.onEvents([restore(written)]);
  await waitFor('the state is restored', () => other.stateMachine.appliedIndex === 1);
  expect(other.value('fruit')).toBe('cherry');
});

test('events after a restore wait until the state is loaded', async () => {
  fixture.side.onEvents([committed(setEntry(1, 'a', '1'), setEntry(2, 'b', '2'))]);
  const written = await fixture.cut();
  const other = new Fixture(fixture.files);
  other.side.onEvents([restore(written), committed(setEntry(3, 'c', '3'))]);
  expect(other.stateMachine.appliedIndex).toBe(0);
  await waitFor('everything is applied', () => other.stateMachine.appliedIndex === 3);
  expect([other.value('a'), other.value('b'), other.value('c')]).toEqual(['1', '2', '3']);
  expect(other.failures).toEqual([]);
});

test('restoring first drops the old state, so that there are never two', async () => {
  fixture.side.onEvents([committed(setEntry(1, 'a', '1'), setEntry(2, 'b', '2'))]);
  const written = await fixture.cut();
  const other = new Fixture(fixture.files);
  other.side.onEvents([committed(setEntry(1, 'stale', 'x')), restore(written)]);
  expect(other.stateMachine.store.stats().keys).toBe(0);
  await waitFor('the state is restored', () => other.stateMachine.appliedIndex === 2);
  expect(other.value('stale')).toBeUndefined();
});

test('two restores in a row end with the later state', async () => {
  fixture.side.onEvents([committed(setEntry(1, 'a', '1'))]);
  const first = await fixture.cut();
  fixture.side.onEvents([committed(setEntry(2, 'a', '2'))]);
  const second = await fixture.cut();
  const other = new Fixture(fixture.files);
  other.side.onEvents([restore(first), restore(second)]);
  await waitFor('both are restored', () => other.stateMachine.appliedIndex === 2);
  expect(other.value('a')).toBe('2');
});

test('a snapshot that cannot be written is reported, and the state continues', async () => {
  fixture.files.failure = new DcacheError('DISK_FULL', 'no room');
  fixture.side.onEvents([committed(setEntry(1, 'a', '1')), { type: 'snapshot-due' }]);
  await waitFor('the failure is reported', () => fixture.written.length > 0);
  expect(fixture.written).toEqual([undefined]);
  fixture.side.onEvents([committed(setEntry(2, 'a', '2'))]);
  expect(fixture.value('a')).toBe('2');
  expect(fixture.failures).toEqual([]);
});

test('a corrupt snapshot fails the node instead of being served', async () => {
  fixture.side.onEvents([committed(setEntry(1, 'a', '1'))]);
  const written = await fixture.cut();
  const damaged: SnapshotFile = { ...written.file, checksum: written.file.checksum ^ 1 };
  const other = new Fixture(fixture.files);
  other.side.onEvents([restore({ ...written, file: damaged }), committed(setEntry(2, 'b', '2'))]);
  await waitFor('the node failed', () => other.failures.length > 0);
  expect(other.failures[0]).toMatchObject({ code: 'DATA_CORRUPT' });
  expect(other.stateMachine.appliedIndex).toBe(0);
});

test('an entry after a gap is not applied', () => {
  fixture.side.onEvents([committed(setEntry(1, 'a', '1'))]);
  expect(() => fixture.stateMachine.apply(setEntry(3, 'a', '3'))).toThrow('without gaps');
  expect(fixture.value('a')).toBe('1');
});
