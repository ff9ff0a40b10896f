// Sets up what makes a server a tier, apart from its backend: the upstream, its callers, and the guard of requests.
// A tier keeps its store in a subdirectory of the data directory. A server that is not a tier, of any release, finds
// that directory neither empty nor a store, and refuses it, so that it cannot mistake the copies for the only ones.

import { join } from 'node:path';
import { type Authorizer, createAuthorizer } from '../../api/auth/authorizer.js';
import { operationOf } from '../../api/auth/principal.js';
import { gatewayNames } from '../../api/gateway/gateway-deps.js';
import type { KeptUntil } from '../../api/rpc/blobs/missing-digests.js';
import { CairnError } from '../../base/errors.js';
import { uniqueName } from '../../base/random.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { tierDirectoryName } from '../../store/cas/store-file.js';
import { type Upstream, UpstreamUnusable } from '../../tier/upstream.js';
import type { ServerConfig, UpstreamConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';
import { connectUpstream } from './connect-upstream.js';
import { readTierFile, tierFileWriter } from './tier-file.js';
import { TierGuard } from './tier-guard.js';
import { exceedsTier, UpstreamCallers } from './upstream-callers.js';

/** The interval at which a tier saves the time of its last contact. */
const tierSaveMilliseconds = 60_000;

export interface Tier {
  readonly id: string;
  /** The configuration for the rest of the server, with the directory of the copies and the upstream's gateways. */
  readonly config: ServerConfig;
  readonly upstream: Upstream;
  readonly authorizer: Authorizer;
  readonly guard: TierGuard;
  /** Returns when the upstream's leases expire. Undefined unless the upstream is a cache. */
  readonly keptUntil: KeptUntil | undefined;
  /** Starts to save the tier's state. The store must be open, so that this process has the directory's lock. */
  startSaving(): Promise<void>;
  /** Saves the state for the last time. The store must still be open. */
  stopSaving(): Promise<void>;
}

export async function openTier(given: ServerConfig, settings: UpstreamConfig, runtime: Runtime): Promise<Tier> {
  const { clock, random, logger } = runtime;
  if ((await nodeFileSystem.list(given.data)).some((name) => ['CAIRN', 'meta', 'raft'].includes(name))) {
    throw new CairnError(
      'failed_precondition',
      `${given.data} holds an ordinary store, which a tier would not serve. Nothing was changed: pass a new directory to --data`,
    );
  }
  const data = join(given.data, tierDirectoryName);
  const saved = await readTierFile(data);
  const id = saved?.id ?? uniqueName(random);
  const upstream = await connectUpstream({ config: { ...given, upstream: settings }, id, clock, saved });

  let isSaving = false;
  const write = tierFileWriter(
    data,
    () => ({
      id,
      urls: settings.urls,
      contact: upstream.contact,
      refusal: refusalOf(upstream),
      callers: callers.saved,
    }),
    (err) => logger.warn({ err }, 'saving the state of the upstream failed'),
  );
  let written = upstream.contact;
  const save = async () => {
    written = upstream.contact;
    if (isSaving) await write();
  };
  const callers = new UpstreamCallers({ upstream, clock, saved: saved?.callers ?? [], onChange: () => void save() });
  let reported: string | undefined;
  const onProbed = () => {
    const { contact, failure } = upstream;
    const state = failure?.code;
    if (state !== reported && failure !== undefined) logger.warn({ err: failure }, 'the upstream cannot be used');
    else if (state !== reported) logger.info('the upstream is back');
    const hasChanged = state !== reported || JSON.stringify(contact.info) !== JSON.stringify(written.info);
    reported = state;
    void callers.recheck();
    if (hasChanged || contact.at - written.at >= tierSaveMilliseconds) void save();
  };
  upstream.probed.add(onProbed);
  onProbed();

  const leaseSeconds = () => upstream.contact.info.leaseSeconds;
  const offered = given.gateways.length > 0 ? given.gateways : upstream.contact.info.gateways;
  // The routes of git-lfs exist so that the guard can refuse them by name.
  const gateways = gatewayNames.filter((name) => name === 'lfs' || offered.includes(name));
  return {
    id,
    upstream,
    guard: new TierGuard(upstream),
    authorizer: authorizerOf(upstream, callers, runtime),
    keptUntil:
      leaseSeconds() > 0 ? (isLeased = true) => clock.now() + (isLeased ? 1000 * leaseSeconds() : 0) : undefined,
    config: { ...given, data, gateways, ui: false },
    startSaving() {
      isSaving = true;
      return save();
    },
    stopSaving() {
      const saving = save();
      isSaving = false;
      return saving;
    },
  };
}

function refusalOf({ failure }: Upstream): string | undefined {
  return failure instanceof UpstreamUnusable ? failure.summary : undefined;
}

function authorizerOf(upstream: Upstream, authenticator: UpstreamCallers, { clock }: Runtime): Authorizer {
  const isClosed = () => upstream.contact.info.hasAccounts || refusalOf(upstream) !== undefined;
  const authorizer = createAuthorizer({ authenticator, clock, isClosed });
  return {
    ...authorizer,
    admit(caller, need) {
      const refusal = refusalOf(upstream);
      if (need !== 'public' && refusal !== undefined) {
        throw new CairnError('unavailable', `this tier refuses all requests: ${refusal}`, {
          reason: 'upstream_failed',
        });
      }
      if (exceedsTier(upstream, operationOf(need))) {
        throw new CairnError(
          'permission_denied',
          `the token of this tier lacks the "${operationOf(need)}" permission upstream`,
        );
      }
      return authorizer.admit(caller, need);
    },
  };
}
