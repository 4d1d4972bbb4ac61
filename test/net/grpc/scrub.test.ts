import { afterEach, beforeEach, expect, it } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { scrubNode } from '../../../src/net/grpc/scrub-client.js';
import type { ScrubProgress } from '../../../src/service/scrub-run.js';
import { FakeNode } from '../../support/fake-node.js';

const PROGRESS = { stripes: 10, stripesDone: 4, shards: 7, bytes: 4096, mended: 1, unmended: 0, unchecked: 2 };

let node: FakeNode;
beforeEach(async () => {
  node = await FakeNode.start(() => Promise.reject(new Error('unexpected request')));
});
afterEach(() => node.kill());

it('reports its progress, and ends with its result', async () => {
  const end = { ...PROGRESS, stripesDone: 10 };
  let finish: (progress: ScrubProgress) => void = () => undefined;
  node.scrubs = () => ({ progress: PROGRESS, done: new Promise((resolve) => (finish = resolve)) });
  const reported: ScrubProgress[] = [];
  const result = scrubNode(node.address, (progress) => {
    reported.push(progress);
    finish(end);
  });
  expect(await result).toEqual(end);
  expect(reported).toEqual([PROGRESS, end]);
});

it('is refused with the reason', async () => {
  await expect(scrubNode(node.address, () => undefined)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: 'there is nothing to scrub',
  });
});

it('fails if the node stops meanwhile, or is unreachable', async () => {
  node.scrubs = () => ({ progress: PROGRESS, done: new Promise(() => undefined) });
  const result = scrubNode(node.address, () => void node.kill());
  await expect(result).rejects.toBeInstanceOf(DcacheError);
  await expect(scrubNode('127.0.0.1:1', () => undefined)).rejects.toMatchObject({ code: 'UNREACHABLE' });
});
