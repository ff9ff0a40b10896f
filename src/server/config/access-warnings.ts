// Finds the OIDC rules that may admit more callers than the operator intends. Only an issuer that Cairn does not know can have
// such a rule, and it may be a private one.

import type { IssuerSettings } from '../../api/auth/oidc/issuer-settings.js';
import { namesOwner } from '../../api/auth/oidc/rule-owner.js';

export function accessWarnings(issuers: readonly IssuerSettings[]): string[] {
  const warnings: string[] = [];
  for (const { url, rules } of issuers) {
    for (const [index, { claims }] of rules.entries()) {
      if (namesOwner(url, claims)) continue;
      warnings.push(
        `rule ${index + 1} of the OIDC issuer ${url} names no repository or organization: any user of that issuer may match it`,
      );
    }
  }
  return warnings;
}
