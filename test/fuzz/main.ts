/** The entry point of `npm run fuzz`. */
import { EXIT_CODES, HELP, parseArguments, type Arguments } from './arguments.js';
import { fuzz, type Tally } from './target.js';

/**
 * Runs rounds over all targets, each with its own seed, until the time is up. Returns the counts of each target, and
 * throws at the first failure.
 */
async function rounds({ targets, seconds, seed, runs }: Arguments): Promise<ReadonlyMap<string, Tally>> {
  const tallies = new Map<string, Tally>(targets.map(({ name }) => [name, { read: 0, refused: 0 }]));
  const deadline = performance.now() + (seconds ?? 0) * 1_000;
  let next = seed;
  do {
    for (const target of targets) {
      const { read, refused } = await fuzz(target, next, runs);
      const tally = tallies.get(target.name) ?? { read: 0, refused: 0 };
      tally.read += read;
      tally.refused += refused;
    }
    next++;
  } while (performance.now() < deadline);
  console.log(`${next - seed} seeds from ${seed} on`);
  return tallies;
}

async function main(): Promise<number> {
  const parsed = parseArguments(process.argv.slice(2));
  if (typeof parsed === 'string') {
    console.error(`${parsed}; see --help`);
    return EXIT_CODES.usage;
  }
  if (parsed.help) {
    console.log(HELP);
    return EXIT_CODES.passed;
  }
  try {
    for (const [name, { read, refused }] of await rounds(parsed)) {
      console.log(`${name.padEnd(32)}${String(read).padStart(9)} read${String(refused).padStart(9)} refused`);
    }
    return EXIT_CODES.passed;
  } catch (error) {
    console.error(error instanceof Error ? error.message : String(error));
    return EXIT_CODES.failed;
  }
}

process.exitCode = await main();
