import { expect, test } from 'vitest';
import { Interpreter } from '../../src/lua/interpreter.js';

const BOUNDS = { steps: 100_000, bytes: 1_000_000 };
const SUM = 'local function sum(n) local s = 0 for i = 1, n do s = s + i end return s, n end ';

test.each([
  'local a, b = sum(9) local c c = sum(a) sum(3) return a .. b .. c',
  'local function outer() return sum(5) end return outer()',
  'local s = 0 for _, n in ipairs({ 3, 4, 5 }) do local t = sum(n) if t > 10 then break end s = s + t end return s',
  'local i = 0 repeat local t = sum(i) i = i + 1 until t > 20 return i',
  'local i = 0 while true do i = i + 1 do sum(2) if i == 4 then return i end end end',
  'local s = 0 for i = 9, 1, -2 do local ok, t = pcall(sum, i) s = s + t + sum(i) end return s',
  'local function down(n) sum(2) if n == 0 then return 0 end return 1 + down(n - 1) end return down(4)',
])('a script that pauses wherever it can comes to the same: %s', (text) => {
  const interpreter = new Interpreter();
  const script = interpreter.compile(SUM + text);
  const expected = interpreter.run(script, BOUNDS);
  const turns = interpreter.runTimeSliced(script, BOUNDS, 0);
  let [turn, pauses] = [turns.next(), 0];
  for (; turn.done !== true; turn = turns.next()) pauses++;
  expect(turn.value).toBe(expected);
  expect(pauses).toBeGreaterThan(1);
});
