/** A Vitest reporter that writes the file named by TEST_RESULTS. Vitest's JSON reporter omits skip reasons and hooks' time. */
import { writeFileSync } from 'node:fs';

/** @param {import('vitest/node').TestModule} module @returns {import('./test-report.mjs').FileResult} */
function resultOf(module) {
  const { collectDuration, duration } = module.diagnostic();
  const tests = [...module.children.allTests()];
  const { first = 0, end = tests.length } = module.meta().slice ?? {};
  return {
    file: module.relativeModuleId,
    failed: module.state() === 'failed',
    seconds: (collectDuration + duration) / 1000,
    nextTest: end < tests.length ? end : undefined,
    tests: tests.slice(first, end).map((test) => {
      const { state, note, errors } = test.result();
      return {
        name: titlesOf(test).join(' '),
        state,
        skipReason: note ?? test.meta().skipReason,
        error: errors?.[0]?.message,
      };
    }),
  };
}

/** @returns {string[]} */
const titlesOf = (task) => (task.type === 'module' ? [] : [...titlesOf(task.parent), task.name]);

export default class ResultsReporter {
  /** @param {readonly import('vitest/node').TestModule[]} modules */
  onTestRunEnd(modules) {
    writeFileSync(process.env.TEST_RESULTS, JSON.stringify(modules.map(resultOf)));
  }
}
