// Applies changes to the settings of the OIDC issuers while the server runs. If the new ones are invalid, the old ones
// stay in use. Workers and tiers learn of a change as they do of a revocation.

import { isDeepStrictEqual } from 'node:util';
import type { Accounts } from '../../api/auth/accounts.js';
import type { IssuerSettings } from '../../api/auth/oidc/issuer-settings.js';
import { sleep } from '../../base/clock.js';
import type { Task } from '../../base/tasks/task.js';
import { accessWarnings } from './access-warnings.js';
import type { ServerConfig } from './config.js';
import type { MainRuntime } from './runtime.js';

/** How often the file of `--oidc` is read, and how long a change must last before it applies. */
const issuersPollMilliseconds = 5000;
const issuersSettleMilliseconds = 500;

/** Throws if the settings are invalid. */
export type ReadIssuers = () => readonly IssuerSettings[];

interface FollowIssuersDeps extends MainRuntime {
  readonly config: Pick<ServerConfig, 'issuers'>;
  readonly accounts: Pick<Accounts, 'issuers' | 'authenticator'>;
}

/** The caller must close the task. */
export function followIssuers({ config, accounts, tasks, clock, logger }: FollowIssuersDeps, read: ReadIssuers): Task {
  let applied = config.issuers;
  const run = async (task: Task) => {
    const issuers = read();
    if (isDeepStrictEqual(issuers, applied)) return;
    // A half-written file can be valid, and lack the claim that narrows its last rule.
    await sleep(clock, issuersSettleMilliseconds, task.signal);
    if (task.isClosed || !isDeepStrictEqual(issuers, read())) return task.wake();
    applied = issuers;
    accounts.issuers.replace(issuers);
    accounts.authenticator.forgetOidc();
    logger.info('OIDC rules reloaded');
    for (const warning of accessWarnings(issuers)) logger.warn(warning);
  };
  const intervalMilliseconds = issuersPollMilliseconds;
  return tasks
    .add({ name: 'oidc-reload', run, intervalMilliseconds, hasFailureCondition: true, logLevel: 'error' })
    .start();
}
