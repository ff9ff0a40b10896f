// A tier's view of its upstream: a circuit breaker around all calls. Only a probe changes the state. One runs every
// second, and another whenever a call fails in a way that suggests an outage. A failed probe ends the calls in flight,
// and later calls fail immediately until a probe succeeds. So no caller waits for a silent server longer than a probe.

import { Listeners } from '../base/async/listeners.js';
import type { Clock } from '../base/clock.js';
import { CairnError, errorCode } from '../base/errors.js';
import { callLimits } from '../base/limits/call.js';
import { tierLimits } from '../base/limits/tier.js';
import type { UpstreamInfo } from '../client/services/tier-client.js';
import type { Credentials } from '../client/transport/connect-options.js';
import { isBrokenConnection, toCairnError } from '../client/transport/error-codes.js';
import { UpstreamLink } from './upstream-link.js';

/** The upstream does not respond, or cannot check credentials, so the tier may use its local copies. */
export class UpstreamAway extends CairnError {
  constructor(cause: Error) {
    super('unavailable', `the upstream is away: ${cause.message}`, { cause, reason: 'upstream_away' });
  }
}

export function upstreamCutOff(): UpstreamAway {
  return new UpstreamAway(new Error('it is a tier that cannot reach its own upstream'));
}

/** The upstream responds to probes, but has failed a call twice, as a cluster without a quorum does. */
export class UpstreamInconclusive extends CairnError {
  constructor(cause: Error) {
    super('unavailable', `the upstream failed: ${cause.message}`, { cause, reason: 'upstream_failed' });
  }
}

/** Whether the upstream could not decide a call, so that the tier may turn to its copies. */
export function isUndecided(error: unknown): boolean {
  return error instanceof UpstreamAway || error instanceof UpstreamInconclusive;
}

/** The upstream responds, but the tier must not work with it. The tier then serves nothing. */
export class UpstreamUnusable extends CairnError {
  /** `summary` names the cause without an address, for callers that the tier cannot authenticate. */
  constructor(
    message: string,
    readonly summary = 'its log has the cause',
  ) {
    super('failed_precondition', message);
  }
}

class TokenRefused extends UpstreamUnusable {
  constructor(url: string, cause: Error) {
    super(
      `the upstream ${url} refuses this tier (${cause.message}): put a token that may read into --upstream-token-file`,
      "the upstream refused this tier's token",
    );
  }
}

/** What the last successful probe found. */
export interface Contact {
  readonly url: string;
  readonly info: UpstreamInfo;
  /** The tiers behind this one, nearest first. */
  readonly tierIds: readonly string[];
  /** In Unix milliseconds. */
  readonly at: number;
}

export interface UpstreamDeps {
  /** Addresses of one deployment, in order of preference. */
  readonly urls: readonly string[];
  /** This tier's id. */
  readonly id: string;
  readonly clock: Clock;
  /** Called for each new link, so that a replaced token needs no restart. */
  credentials(): Promise<Credentials>;
  /** Throws `UpstreamUnusable` for an upstream that does not suit this tier. */
  accept(info: UpstreamInfo): void;
  /** Called for each new link to a server whose RPCs name no release. Throws `UpstreamUnusable` for one that does not suit. */
  checkRelease(url: string): Promise<void>;
}

export class Upstream {
  /** Called after each probe. */
  readonly probed = new Listeners();
  #contact: Contact | undefined;
  #link: UpstreamLink | undefined;
  #failure: UpstreamAway | UpstreamUnusable | undefined;
  /** The link that a probe is trying. */
  #trying: UpstreamLink | undefined;
  #probing: Promise<void> | undefined;
  #cancel = () => {};
  #isClosed = false;

  private constructor(private readonly deps: UpstreamDeps) {}

  /** Throws why the upstream cannot be used, unless it is merely away and an `earlier` contact describes it. */
  static async open(deps: UpstreamDeps, earlier?: Contact): Promise<Upstream> {
    const upstream = new Upstream(deps);
    upstream.#contact = earlier;
    await upstream.#probe();
    const { failure } = upstream;
    if (failure === undefined || (failure instanceof UpstreamAway && earlier !== undefined)) return upstream;
    upstream.close();
    throw failure;
  }

  get contact(): Contact {
    return this.#contact!;
  }

  /** Undefined while the upstream can be used. */
  get failure(): UpstreamAway | UpstreamUnusable | undefined {
    return this.#failure;
  }

  /** Why writes cannot reach the server that stores them, if they cannot. */
  get writeFailure(): CairnError | undefined {
    if (this.#failure !== undefined || !this.contact.info.isCutOff) return this.#failure;
    return upstreamCutOff();
  }

  /** Runs `work`, which must be idempotent, at most twice. Throws `failure` if the upstream cannot be used. */
  async call<T>(work: (link: UpstreamLink, signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    for (let isRetry = false; ; isRetry = true) {
      const link = this.#link;
      if (link === undefined) throw this.#failure;
      try {
        return await link.run((linked) => work(link, linked), signal);
      } catch (error) {
        if (signal?.aborted || !(error instanceof CairnError)) throw error;
        if (error.reason === 'upstream_away') throw upstreamCutOff();
        const isSuspect = isBrokenConnection(error) || ['unauthenticated', 'unimplemented'].includes(error.code);
        if (link === this.#link && !isSuspect) throw error;
        // A probe in flight may have been admitted before the token was revoked.
        if (error.code === 'unauthenticated') await this.#probing;
        if (link === this.#link) await this.#probe();
        if (!isRetry) continue;
        if (this.#failure !== undefined) throw this.#failure;
        if (isBrokenConnection(error)) throw new UpstreamInconclusive(error);
        throw new CairnError('unavailable', `the upstream failed: ${error.message}`, { reason: 'upstream_failed' });
      }
    }
  }

  /** Calls `onProgress` after each interval in which content has moved on the link, until the returned function is called. */
  readonly watch = (onProgress: () => void): (() => void) => {
    const schedule = (before = this.#link?.movedBytes): (() => void) =>
      this.deps.clock.after(callLimits.progressReportMilliseconds, () => {
        cancel = schedule();
        if (this.#link !== undefined && this.#link.movedBytes !== before) onProgress();
      });
    let cancel = schedule();
    return () => cancel();
  };

  #probe(): Promise<void> {
    this.#cancel();
    this.#probing ??= this.#connect().finally(() => {
      this.#probing = undefined;
      if (this.#isClosed) return;
      this.#cancel = this.deps.clock.after(tierLimits.upstreamProbePauseMilliseconds, () => void this.#probe());
      this.probed.emit();
    });
    return this.#probing;
  }

  /** Tries the current link, and then each other address. Never rejects. */
  async #connect(): Promise<void> {
    const { urls, clock, credentials } = this.deps;
    const current = this.#link;
    let failure: UpstreamAway | UpstreamUnusable | undefined;
    const candidates = [...(current ? [current] : []), ...urls.filter((url) => url !== current?.url)];
    for (let next = candidates.shift(); next !== undefined; next = candidates.shift()) {
      let link = typeof next === 'string' ? undefined : next;
      const url = typeof next === 'string' ? next : next.url;
      try {
        link ??= new UpstreamLink(url, await credentials(), clock);
        if (this.#isClosed) return;
        this.#trying = link;
        const contact = await (link === current ? this.#contactAgain(link) : this.#contactOver(link));
        if (this.#isClosed) return;
        [this.#contact, this.#link, this.#failure] = [contact, link, undefined];
        if (link !== current) current?.close();
        return;
      } catch (error) {
        if (link !== current) link?.close();
        // The file may have a new token by now.
        else if (current && error instanceof TokenRefused) candidates.unshift(url);
        if (error instanceof UpstreamUnusable) failure = error;
        else if (error instanceof UpstreamAway && !(failure instanceof UpstreamUnusable)) failure = error;
        else failure ??= new UpstreamAway(toCairnError(error));
      }
    }
    if (this.#isClosed) return;
    // Silence does not lift a refusal.
    const isStillRefused = this.#failure instanceof UpstreamUnusable && failure instanceof UpstreamAway;
    if (!isStillRefused) this.#failure = failure;
    this.#link = undefined;
    current?.close();
  }

  /** A reset connection is no outage, and the link opens another. */
  #contactAgain(link: UpstreamLink): Promise<Contact> {
    return this.#contactOver(link).catch((error: unknown) => {
      if (errorCode(error) !== 'unavailable' || this.#isClosed) throw error;
      return this.#contactOver(link);
    });
  }

  async #contactOver(link: UpstreamLink): Promise<Contact> {
    const { id, clock, accept, checkRelease } = this.deps;
    if (link !== this.#link && (await link.probe(() => releaseAt(link))) === '') await checkRelease(link.url);
    const tierIds = link === this.#link ? this.contact.tierIds : await link.probe(() => tierIdsAt(link));
    if (tierIds.includes(id)) {
      const how = tierIds[0] === id ? 'is this server itself' : 'leads back to this server, through other tiers';
      throw new UpstreamUnusable(`the upstream ${link.url} ${how}`, 'the upstream leads back to this tier');
    }
    const info = await link
      .probe(() => link.tier.info())
      .catch((error: Error) => {
        if (!['unauthenticated', 'permission_denied'].includes(errorCode(error))) throw error;
        throw new TokenRefused(link.url, error);
      });
    this.#refuseOtherDeployment(link.url, info);
    // In its grace period, a node that has just lost the accounts still responds to probes. Its other credentials version
    // would make the tier forget all callers.
    if (link !== this.#link && this.#contact !== undefined && info.hasAccounts)
      await link.probe(() => link.tier.readKeys([]));
    accept(info);
    // A node that cannot tell must not make the copies from before a removal count again.
    const keysRemovedAt = info.keysRemovedAt ?? this.#contact?.info.keysRemovedAt;
    return { url: link.url, info: { ...info, keysRemovedAt }, tierIds, at: clock.now() };
  }

  /** A new id at the address of the last contact is an upstream that was rebuilt, which the tier follows. */
  #refuseOtherDeployment(url: string, { clusterId }: UpstreamInfo): void {
    const last = this.#contact;
    if (last === undefined || last.url === url || !this.deps.urls.includes(last.url)) return;
    if (last.info.clusterId === clusterId) return;
    throw new UpstreamAway(
      new Error(`${url} belongs to another deployment than ${last.url}: remove one of them from --upstream`),
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel();
    this.#failure ??= new UpstreamAway(new Error('this server is stopping'));
    const links = [this.#link, this.#trying];
    this.#link = undefined;
    for (const link of links) link?.close();
  }
}

/** Empty if the server does not name it. */
function releaseAt({ tier }: UpstreamLink): Promise<string> {
  return tier.release().catch((error: unknown) => (errorCode(error) === 'unimplemented' ? '' : Promise.reject(error)));
}

async function tierIdsAt({ url, tier }: UpstreamLink): Promise<string[]> {
  try {
    return await tier.tierIds();
  } catch (error) {
    if (errorCode(error) !== 'unimplemented') throw error;
    const message = `${url} responded, but is not the RPC port of a Cairn server that serves tiers: is the address correct?`;
    throw new CairnError('unimplemented', message, { cause: error });
  }
}
