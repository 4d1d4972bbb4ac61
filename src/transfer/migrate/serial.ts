/** Runs work after all earlier work has ended, whether or not that has failed. */
export type Serial = <Result>(work: () => Promise<Result>) => Promise<Result>;

export function serial(): Serial {
  let last: Promise<unknown> = Promise.resolve();
  return (work) => {
    const result = last.then(work, work);
    last = result;
    return result;
  };
}
