// Applies the rights and the fallbacks of namespaces to cache keys.

import { matchedNamespace } from '../../base/names/namespace.js';
import { type CacheKeyName, keyNamed, nameOfKey } from '../../names/cache-key/cache-key.js';
import { allows, type DataOperation } from './grants.js';
import { authorizeName, type Principal } from './principal.js';

export function authorizeKey(principal: Principal, operation: DataOperation, key: CacheKeyName): void {
  const logged = principal.writes && `${key.namespace} ${key.key}`;
  authorizeName(principal, operation === 'write' ? 'cache' : operation, nameOfKey(key), logged);
}

export function mayUseKey(principal: Principal, operation: 'read' | 'delete', key: CacheKeyName): boolean {
  return allows(principal, operation, nameOfKey(key));
}

/**
 * Authorizes a lookup, and returns the keys to try in order: the key itself, and the same key in its namespace's fallback,
 * if the caller may read that too. The innermost fallback applies, and a fallback's own does not.
 */
export function keysToRead(principal: Principal, key: CacheKeyName): CacheKeyName[] {
  const name = nameOfKey(key);
  authorizeName(principal, 'read', name);
  let matched = '';
  let other: string | undefined;
  for (const settings of principal.settings ?? []) {
    const namespace = settings.fallback && matchedNamespace(settings, name);
    // Settings are sorted by name, so those of a namespace come after, and override, those of its `*`.
    if (!namespace || namespace.length < matched.length) continue;
    matched = namespace;
    other = settings.fallback + name.slice(namespace.length);
  }
  return other === undefined || other === name || !allows(principal, 'read', other)
    ? [key]
    : [key, keyNamed(key, other)];
}
