import { expect, test } from 'vitest';
import { matchesTranscript } from './transcripts.js';

const ROW = ' n1  101  127.0.0.1:7101  leader  468 ms  20 of 20  992  93.6 KiB';

test.each([
  [ROW, ' n1 7 127.0.0.1:7101 follower 3 ms 20 of 20 1003 0 B', true],
  [ROW, ROW.replace('20 of', '19 of'), false],
  ['5000 keys set in 1.5 s', '4999 keys set in 1.5 s', false],
  ['...\nOK', 'a warning\nOK\n', true],
  ['OK', 'a warning\nOK\n', false],
  ['', 'an error', false],
])('%j matches %j: %s', (shown, printed, expected) => {
  expect(matchesTranscript(shown, printed)).toBe(expected);
});
