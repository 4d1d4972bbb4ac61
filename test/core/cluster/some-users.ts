/** Test fixtures for users. */
import fc from 'fast-check';
import {
  ROLES,
  type PasswordHash,
  type User,
  type UserCommand,
  type Users,
} from '../../../src/core/cluster/users/users.js';

/** A hash that matches no password. */
export function somePassword(fill = 7): PasswordHash {
  return { salt: new Uint8Array(16).fill(fill), cost: 14, hash: new Uint8Array(32).fill(fill) };
}

/** An admin with a password, with changes. */
export function user(name: string, changed: Partial<User> = {}): User {
  return { name, role: 'admin', prefixes: [], passwords: [somePassword()], needsNoPassword: false, ...changed };
}

const someName = fc.stringMatching(/^[A-Za-z0-9_][A-Za-z0-9_.@-]{0,63}$/);

const someUser: fc.Arbitrary<User> = fc.record({
  name: someName,
  role: fc.constantFrom(...ROLES),
  prefixes: fc.array(fc.uint8Array({ minLength: 1, maxLength: 20 }), { maxLength: 3 }),
  passwords: fc.array(
    fc.record({
      salt: fc.uint8Array({ minLength: 16, maxLength: 16 }),
      cost: fc.integer({ min: 1, max: 20 }),
      hash: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    }),
    { maxLength: 2 },
  ),
  needsNoPassword: fc.boolean(),
});

export const someUsers: fc.Arbitrary<Users> = fc.array(someUser, { maxLength: 4 });

export const someUserCommand: fc.Arbitrary<UserCommand> = fc.oneof(
  fc.record({ type: fc.constant('set-user' as const), user: someUser }),
  fc.record({ type: fc.constant('remove-user' as const), name: someName }),
);
