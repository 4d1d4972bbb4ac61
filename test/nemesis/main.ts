/** The entry point of `npm run nemesis`. */
import { nemesis } from './cli.js';

// Nodes exit with this process (node-process.ts) only if it exits cleanly, because a paused node would not notice by
// itself.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(130));

process.exitCode = await nemesis(process.argv.slice(2), (line) => console.log(line));
