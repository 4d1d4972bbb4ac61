/** Generates the requests and replies of a forwarding link for property tests. */
import fc from 'fast-check';
import { DcacheError, ERROR_CODES } from '../../../../src/base/errors.js';
import type { Answer } from '../../../../src/protocol/codecs/answer-codec.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import type { FramedRequest } from '../../../../src/net/protocols/forwarding/kv-frames.js';
import { someReply, someRequest } from '../../../support/request-arbitraries.js';

/** Some requests are for one partition only, as between nodes. */
const someForwarded = fc
  .tuple(someRequest, fc.option(fc.nat(16_383), { nil: undefined }))
  .map(([request, partition]): KvRequest => {
    return 'key' in request || partition === undefined ? request : { ...request, partition };
  });

export const someAskedRequest: fc.Arbitrary<FramedRequest> = fc.record({
  id: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  timeoutMs: fc.integer({ min: 1, max: 600_000 }),
  request: someForwarded,
});

export const someAnswer: fc.Arbitrary<Answer> = fc.oneof(
  { weight: 8, arbitrary: someReply },
  {
    weight: 2,
    arbitrary: fc.tuple(fc.constantFrom(...ERROR_CODES), fc.string()).map(([code, message]): Answer => {
      return { type: 'failed', error: new DcacheError(code, message) };
    }),
  },
  { weight: 1, arbitrary: fc.constant<Answer>({ type: 'by-session' }) },
);
