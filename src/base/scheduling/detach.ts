/** The one way in which a node starts work that nobody awaits. The linter refuses any other (I200). */

/**
 * Lets `work` run on, and names the boundary that contains its errors.
 * @param work Undefined if there is none.
 * @param onError Gets the rejection, or the error that `onResult` throws. An error of its own ends the node.
 */
export function detach<Result>(
  work: Promise<Result> | undefined,
  onError: (error: unknown) => void,
  onResult?: (result: Result) => void,
): void {
  const finish =
    onResult &&
    ((result: Result): void => {
      try {
        onResult(result);
      } catch (error) {
        onError(error);
      }
    });
  // oxlint-disable-next-line dcache/no-dropped-promises -- Every other module drops its promises through this call.
  work?.then(finish, onError);
}

/** The boundary of work whose state cannot be discarded. The error becomes uncaught, which ends the node. */
export function rethrow(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}
