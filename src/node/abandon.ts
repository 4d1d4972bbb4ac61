/** Stops waiting for another node once the cluster has moved on without it, which is long before a call times out. */
const POLL_MS = 100;

/** Settles like `call`, or resolves with undefined once `isObsolete` holds. The call itself is not cancelled. */
export function abandonWhen<T>(isObsolete: () => boolean, call: Promise<T>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const abandoned = new Promise<undefined>((resolve) => {
    timer = setInterval(() => isObsolete() && resolve(undefined), POLL_MS).unref();
  });
  return Promise.race([call, abandoned]).finally(() => clearInterval(timer));
}
