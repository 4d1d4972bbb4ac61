/** Converts users and user requests to and from messages. */
import { copyBytes } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { isRole, ROLES, type Role } from '../../core/cluster/users/users.js';
import type { UserReport, UserSetting } from '../../service/cluster-admin.js';
import type { SetUserRequest, UserStatus } from './generated/dcache/v1/cluster.js';

export function writeUserSetting({ name, role, prefixes, channels, password }: UserSetting): SetUserRequest {
  const keys = prefixes && { prefixes: [...prefixes] };
  return { name, role, keys, channels: channels && { patterns: [...channels] }, password: writePassword(password) };
}

function writePassword(password: UserSetting['password']): SetUserRequest['password'] {
  switch (password?.type) {
    case undefined:
      return undefined;
    case 'none':
      return { $case: 'noPassword', value: {} };
    case 'add':
      return { $case: 'addedPassword', value: password.text };
    case 'replace':
      return { $case: 'newPassword', value: password.text };
  }
}

/**
 * Converts a user setting, keeping no reference to the message, which contains the password. Throws INVALID_ARGUMENT.
 */
export function readUserSetting({ name, role, keys, channels, password }: SetUserRequest): UserSetting {
  return {
    name,
    ...(role === undefined ? {} : { role: readRole(role) }),
    ...(keys === undefined ? {} : { prefixes: keys.prefixes.map(copyBytes) }),
    ...(channels === undefined ? {} : { channels: channels.patterns.map(copyBytes) }),
    ...(password === undefined ? {} : { password: readPassword(password) }),
  };
}

function readPassword(password: NonNullable<SetUserRequest['password']>): NonNullable<UserSetting['password']> {
  switch (password.$case) {
    case 'noPassword':
      return { type: 'none' };
    case 'addedPassword':
      return { type: 'add', text: password.value };
    case 'newPassword':
      return { type: 'replace', text: password.value };
  }
}

function readRole(text: string): Role {
  if (isRole(text)) return text;
  throw new DcacheError('INVALID_ARGUMENT', `there is no role "${text}"; the roles are ${ROLES.join(', ')}`);
}

export function writeUserReport(report: UserReport): UserStatus {
  return { ...report, prefixes: [...report.prefixes], channels: [...(report.channels ?? [])] };
}

export function readUserReport({ role, prefixes, channels, ...report }: UserStatus): UserReport {
  return {
    ...report,
    role: readRole(role),
    prefixes: prefixes.map(copyBytes),
    ...(channels.length > 0 && { channels: channels.map(copyBytes) }),
  };
}
