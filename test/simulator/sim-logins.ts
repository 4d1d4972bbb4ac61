/** Verifies passwords without scrypt, whose thread pool would make a run depend on real time. The hash is the password. */
import { fromLatin1, toLatin1 } from '../../src/base/bytes.js';
import type { PasswordHash, User } from '../../src/core/cluster/users/users.js';
import type { Logins } from '../../src/service/access.js';

const CHECK_MS = 5;

export function hashOf(password: string): PasswordHash {
  return { salt: Uint8Array.of(0), cost: 14, hash: fromLatin1(password) };
}

export function passwordsOf(user: User | undefined): readonly string[] {
  return user?.passwords.map(({ hash }) => toLatin1(hash)) ?? [];
}

export const SIM_LOGINS: Logins = {
  check: (user, _name, password) =>
    new Promise((resolve) =>
      setTimeout(resolve, CHECK_MS, passwordsOf(user).includes(password) ? password : undefined),
    ),
  isStillValid: (user, proof) => passwordsOf(user).includes(proof),
};
