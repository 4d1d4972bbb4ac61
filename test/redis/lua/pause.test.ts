import { expect, test } from 'vitest';
import { Interpreter } from '../../../src/redis/lua/interpreter.js';

const SCRIPT_LIMITS = { steps: 100_000, bytes: 1_000_000 };
const SUM = 'local function sum(n) local s = 0 for i = 1, n do s = s + i end return s, n end ';

test.each([
  'local a, b = sum(9) local c c = sum(a) sum(3) return a .. b .. c',
  'local function outer() return sum(5) end return outer()',
  'local s = 0 for _, n in ipairs({ 3, 4, 5 }) do local t = sum(n) if t > 10 then break end s = s + t end return s',
  'local i = 0 repeat local t = sum(i) i = i + 1 until t > 20 return i',
  'local i = 0 while true do i = i + 1 do sum(2) if i == 4 then return i end end end',
  'local s = 0 for i = 9, 1, -2 do local ok, t = pcall(sum, i) s = s + t + sum(i) end return s',
  'local function down(n) sum(2) if n == 0 then return 0 end return 1 + down(n - 1) end return down(4)',
  'local n = 0 local function inc() n = n + 1 return n end return n .. inc() .. n .. (inc() + inc()) .. n',
  'local function fib(n) return n < 2 and n or fib(n - 1) + fib(n - 2) end return fib(9)',
  'local t, i = {}, 0 while sum(i) < 20 do i = i + 1 t[sum(i)], t.x = { sum(2), k = sum(3) }, i end return t[6].k + t.x',
  'local i = 0 repeat local j = i i = i + 1 until sum(j) > 9 return i',
  'if sum(1) > 1 then return 1 elseif sum(2) > 2 then for i = sum(2), sum(3) do return i + sum(i) end end',
  'local n = 0 local o = setmetatable({}, { __index = function() n = n + sum(1) return rawequal end }) o:f(sum(3)) return n',
  'local x local function set() x = 1 end return tostring(({ x, set() })[1])',
  "return select(2, pcall(function() return sum(3) + error('late' .. sum(2)) end)) .. sum(4)",
  'return select(2, xpcall(function() sum(3) error(4, 0) end, sum))',
])('a script that pauses wherever it can gives the same result: %s', (text) => {
  const interpreter = new Interpreter(0, true);
  const script = interpreter.compile(SUM + text);
  const plain = new Interpreter();
  const expected = plain.run(plain.compile(SUM + text), SCRIPT_LIMITS);
  const slices = interpreter.runTimeSliced(script, SCRIPT_LIMITS, 0);
  let [slice, pauses] = [slices.next(), 0];
  for (; slice.done !== true; slice = slices.next()) pauses++;
  expect(slice.value).toBe(expected);
  expect(pauses).toBeGreaterThan(1);
});

const LIST = 'local t = {} for i = 1, 5000 do t[i] = i * 7 % 5000 end ';

test.each([
  ['return 1 + sum(1e4)', 50_005_001],
  ['return select(2, pcall(sum, 1e4))', 50_005_000],
  ['table.sort(t) return t[1] .. t[2500] .. t[5000]', '024994999'],
  ['return #table.concat(t)', 18_890],
  ['return cjson.decode(cjson.encode({ a = t })).a[4999]', 4_993],
  ['return cmsgpack.unpack(cmsgpack.pack({ a = t })).a[4999]', 4_993],
  [`return #cjson.decode(cjson.encode(('a"'):rep(5e4)))`, 100_000],
  ["return select(2, ('ab'):rep(1e4):gsub('a', 'c'))", 10_000],
  ["return ('x' .. ('ab'):rep(5e4)):upper():reverse():find('%uX')", 100_000],
  ['table.insert(t, 2, -1) return table.remove(t, 1) .. t[1] .. t[5000] .. #t', '7-105000'],
  ["for i = 1, 2e4 do t['k' .. i], t[-i] = i, i end return t.k1 + t.k20000 + t[-19999]", 40_000],
])('no time slice is long: %s', (text, expected) => {
  const interpreter = new Interpreter(0, true);
  const slices = interpreter.runTimeSliced(
    interpreter.compile(SUM + LIST + text),
    { ...SCRIPT_LIMITS, steps: 8_000 },
    500,
  );
  let slice = slices.next();
  while (slice.done !== true) slice = slices.next();
  expect(slice.value).toBe(expected);
});

test.each([`local function f() ${'f() '.repeat(9_000)} end`, `return { ${'1, '.repeat(20_000)} }`])(
  'a long source is compiled with pauses (%#)',
  (text) => {
    expect([...new Interpreter().compilePaced(text)].length).toBeGreaterThan(20);
  },
);
