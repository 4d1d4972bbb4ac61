/**
 * A Vitest setup file that ends a worker when its run is interrupted. The worker's exit handlers then kill its clusters,
 * which would otherwise disturb the next run.
 */
const INTERRUPTED = 130;

// A worker loads its setup files again for each test file.
if (!process.listeners('disconnect').some(({ name }) => name === exitOnInterrupt.name))
  for (const event of ['disconnect', 'SIGINT', 'SIGHUP']) process.on(event, exitOnInterrupt);

function exitOnInterrupt(): void {
  // Vitest replaces process.exit with a function that throws.
  try {
    process.emit('exit', INTERRUPTED);
  } finally {
    process.kill(process.pid, 'SIGKILL');
  }
}
