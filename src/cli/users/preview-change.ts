/** What a change of a user will lead to, so that a person is told, or refused in the cluster's words, before he has typed a password for it. */
import { applyUserCommand, planUserChange, type PasswordHash, type UserChange } from '../../cluster/users/users.js';
import { reportUser, type UserReport, type UserSetting } from '../../service/cluster-admin.js';

/** Stands for any. */
const SOME_HASH: PasswordHash = { salt: new Uint8Array(0), cost: 0, hash: new Uint8Array(0) };

/** @param password how it changes; the text may not be there yet. Throws INVALID_ARGUMENT */
export function previewUserChange(
  users: readonly UserReport[],
  setting: Omit<UserSetting, 'password'>,
  password: 'replace' | 'add' | 'none' | undefined,
): readonly UserReport[] {
  const known = users.map((user) => ({ ...user, passwords: Array.from({ length: user.passwords }, () => SOME_HASH) }));
  const change: UserChange = password === undefined ? setting : { ...setting, password: changeOf(password) };
  return applyUserCommand(known, planUserChange(known, change)).map(reportUser);
}

function changeOf(type: 'replace' | 'add' | 'none'): NonNullable<UserChange['password']> {
  return type === 'none' ? { type } : { type, hash: SOME_HASH };
}
