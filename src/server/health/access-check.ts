// The health check of what access control needs outside the store: the OIDC issuers, and the file of the audit log.

import type { AuditLog } from '../../api/audit/audit-log.js';
import type { Issuers } from '../../api/auth/oidc/issuers.js';
import type { Finding, HealthCheck } from './health-monitor.js';

export function accessCheck(
  issuers: Pick<Issuers, 'findUnreachable'>,
  auditLog: Pick<AuditLog, 'isFailing'> | undefined,
): HealthCheck {
  return {
    part: 'server',
    read() {
      const found = issuers.findUnreachable().map(
        (url): Finding => ({
          code: 'issuer_unreachable',
          state: 'degraded',
          message: `the keys of the OIDC issuer ${url} cannot be fetched: tokens with an unknown key are refused`,
          advice: "check the issuer, and read the cause in the server's log",
        }),
      );
      if (auditLog?.isFailing) {
        const advice = "check the file's directory and disk, and read the cause in the server's log";
        found.push({ code: 'audit_log_fails', state: 'degraded', message: 'the audit log is losing lines', advice });
      }
      return found;
    },
  };
}
