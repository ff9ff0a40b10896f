// Finds the settings that are valid, but may admit more callers than the operator intends.

import { namesOwner } from '../../api/auth/oidc/rule-owner.js';
import type { ServerConfig } from './config.js';

export function accessWarnings({
  issuers,
  registrationRole,
}: Pick<ServerConfig, 'issuers' | 'registrationRole'>): string[] {
  const warnings: string[] = [];
  for (const { url, rules } of issuers) {
    for (const [index, { claims }] of rules.entries()) {
      if (namesOwner(url, claims)) continue;
      warnings.push(
        `rule ${index + 1} of the OIDC issuer ${url} names no repository or organization: any user of that issuer may match it`,
      );
    }
  }
  if (registrationRole !== undefined) {
    warnings.push(
      `--allow-registration lets anyone become a ${registrationRole} of the whole store, in every namespace`,
    );
  }
  return warnings;
}
