/** Connects an import to the terminal, and to the signals of the process. */
import {
  cleanUpOnExit,
  exitBySignal,
  finishBeforeSignalExit,
  handleInterrupt,
  handleStopSignals,
} from '../../platform/system/stop-signals.js';
import type { TransferHost } from '../../transfer/host.js';
import type { InputSource } from '../../transfer/restore/redis-files.js';
import { startProgress } from './progress.js';

export function terminalHost(
  showsProgress: boolean,
  note = (text: string): void => void process.stderr.write(`${text}\n`),
): TransferHost {
  const abandon = (report: () => string, signal: NodeJS.Signals): void => {
    note(report());
    exitBySignal(signal);
  };
  return {
    note,
    startProgress: (total, unit) => startProgress(total, showsProgress, unit),
    noteOnExit: (text) => cleanUpOnExit(() => note(text)),
    reportOnInterrupt: (report) => handleInterrupt(() => abandon(report, 'SIGINT')),
    handleStop: (tryFinish, report) =>
      handleStopSignals({
        onStop: (signal) => (tryFinish() ? undefined : abandon(report, signal)),
        onForce: (signal) => abandon(report, signal),
      }),
    finishBeforeExit: finishBeforeSignalExit,
  };
}

/** Returns the input that an argument names. */
export function inputSourceOf(argument: string): InputSource {
  return argument === '-' ? process.stdin : argument;
}
