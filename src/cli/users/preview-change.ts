/**
 * Previews a change to a user, so that the operator sees its effect, or the cluster's own error, before typing a
 * password.
 */
import {
  applyUserCommand,
  planUserChange,
  type PasswordHash,
  type UserChange,
} from '../../core/cluster/users/users.js';
import { reportUser, type UserReport, type UserSetting } from '../../service/cluster-admin.js';

/** A placeholder for any password hash. */
const PLACEHOLDER_HASH: PasswordHash = { salt: new Uint8Array(0), cost: 0, hash: new Uint8Array(0) };

/**
 * Returns the users after the change. Throws INVALID_ARGUMENT.
 * @param password How the password changes. Its text may not be known yet.
 */
export function previewUserChange(
  users: readonly UserReport[],
  setting: Omit<UserSetting, 'password'>,
  password: 'replace' | 'add' | 'none' | undefined,
): readonly UserReport[] {
  const known = users.map((user) => ({
    ...user,
    passwords: Array.from({ length: user.passwords }, () => PLACEHOLDER_HASH),
  }));
  const change: UserChange = password === undefined ? setting : { ...setting, password: changeOf(password) };
  return applyUserCommand(known, planUserChange(known, change)).map(reportUser);
}

function changeOf(type: 'replace' | 'add' | 'none'): NonNullable<UserChange['password']> {
  return type === 'none' ? { type } : { type, hash: PLACEHOLDER_HASH };
}
