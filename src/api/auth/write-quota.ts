// Finds the quota that limits the size of one blob of a caller. The principal carries the settings, so any thread can do that.

import { byQuotaBytes, type NamespaceQuota, tightestQuotaOf } from '../../base/names/namespace.js';
import { namespacesOf } from './grants.js';
import type { Principal } from './principal.js';

const callerQuotas = new WeakMap<Principal, NamespaceQuota | undefined>();

/** The smallest quota that applies to the name. */
export function quotaOfName({ settings }: Principal, name: string): NamespaceQuota | undefined {
  return settings && tightestQuotaOf(settings, name);
}

/** For a blob without a name: the largest quota under which the caller could name it. Undefined if it needs none. */
export function quotaOfCaller(principal: Principal): NamespaceQuota | undefined {
  if (principal.settings === undefined) return undefined;
  if (!callerQuotas.has(principal)) {
    const quotas = namespacesOf(principal, 'cache')?.map((namespace) => quotaOfName(principal, namespace));
    callerQuotas.set(
      principal,
      quotas?.every((each) => each !== undefined) ? quotas.sort(byQuotaBytes).at(-1) : undefined,
    );
  }
  return callerQuotas.get(principal);
}
