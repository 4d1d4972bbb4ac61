/**
 * Returns the options that let a worker thread start from a file. It inherits the process's flags, but Node refuses
 * `--input-type` there, with which an application that embeds a node may have been started.
 */
export function workerFlags(execArgv: readonly string[]): { readonly execArgv?: string[] } {
  // An explicit list may not contain V8's flags, so the others cannot simply be passed on.
  return execArgv.some((flag) => flag.startsWith('--input-type')) ? { execArgv: [] } : {};
}
