// Preloaded into a node. At each SIGUSR2 it collects all garbage, and prints the size of the heap and its buffers.
if (require('node:worker_threads').isMainThread) {
  process.on('SIGUSR2', () => {
    require('node:v8').setFlagsFromString('--expose-gc');
    const collect = require('node:vm').runInNewContext('gc');
    // The second collection waits until the first has freed its buffers.
    collect();
    collect();
    const { heapUsed, external } = process.memoryUsage();
    console.log(`live bytes: ${heapUsed + external}.`);
  });
}
