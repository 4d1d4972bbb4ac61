/** Keeps passwords out of messages that repeat what a user has typed. */

/** The login of a URL. The examples in messages have the password `password`. */
const LOGIN = /(\w:\/\/)(?![\w[\]]{0,8}:password@)\S{1,2048}@/g;

export function withoutLogins(text: string): string {
  return text.includes('@') ? text.replace(LOGIN, '$1...@') : text;
}

/** Returns whether text that should be an address is a URL or has a login. No part of it may then be repeated. */
export function mayHoldLogin(text: string): boolean {
  return text.includes('@') || text.includes('://');
}
