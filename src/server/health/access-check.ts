// The health checks of what access control needs: the accounts and their logins, the OIDC issuers, and the file of the audit log.

import type { AuditLog } from '../../api/audit/audit-log.js';
import type { Accounts } from '../../api/auth/accounts.js';
import type { FailedLogins } from '../../api/auth/failed-logins.js';
import type { Issuers } from '../../api/auth/oidc/issuers.js';
import { healthLimits } from '../../base/limits/health.js';
import type { Task } from '../../base/tasks/task.js';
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

export function lockoutCheck(failures: Pick<FailedLogins, 'lockouts'>): HealthCheck {
  const advice = 'correct or block the client at that address; tokens keep working';
  return {
    part: 'server',
    read: () =>
      failures.lockouts().map(({ account, address }): Finding => {
        const message =
          account === undefined
            ? `failed logins have locked out the address ${address}`
            : `wrong passwords have locked the account ${JSON.stringify(account)}, the last one from ${address}`;
        return { code: 'logins_locked', state: 'degraded', message, advice };
      }),
  };
}

/** Reports that the account of `--tls-client-account` does not exist. Another check reports unavailable metadata. */
export function clientAccountCheck({ accountStore }: Pick<Accounts, 'accountStore'>, name: string): HealthCheck {
  const message = `the account ${JSON.stringify(name)} of --tls-client-account does not exist: certificates are refused`;
  const advice = 'create it with `cairn user add`, or correct the flag';
  return {
    part: 'server',
    async read() {
      const isMissing = await accountStore.get(name).then(
        (account) => account === undefined,
        () => false,
      );
      return isMissing ? [{ code: 'client_account_missing', state: 'degraded', message, advice }] : [];
    },
  };
}

export function issuersReloadCheck(reload: Pick<Task, 'isRetrying'>): HealthCheck {
  const message = 'the file of --oidc is invalid or missing: the earlier rules stay in effect';
  const advice = "correct the file; the server's log has the cause";
  return {
    part: 'server',
    read: () => (reload.isRetrying ? [{ code: 'oidc_file_invalid', state: 'degraded', message, advice }] : []),
  };
}

/** Reports a server that admits no caller, because it cannot read the accounts. */
export function credentialsCheck(accounts: Pick<Accounts, 'exist' | 'authenticator'>): HealthCheck {
  return {
    part: 'metadata',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      if (!accounts.exist() || !accounts.authenticator.isCutOff) return [];
      const message = 'the metadata is unavailable, and the server cannot authenticate callers without it';
      const advice = "fix this node's other conditions, or its connection to the metadata";
      return [{ code: 'no_metadata', state: 'failing', message, advice, refusesReads: true }];
    },
  };
}
