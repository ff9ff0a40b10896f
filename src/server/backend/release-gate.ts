// Servers that share metadata, and a tier with its upstream, work only with the release before this one, or later ones.
// A server refuses to start beside an older one that is running; the row of a stopped node means nothing. An older server
// that starts later cannot be refused, so the others report it, and neither collect nor convert blobs while it is online.

import { NodeToken } from '../../api/auth/node-tokens.js';
import { SignedTokens } from '../../api/auth/signed-tokens.js';
import { openSigningKeys } from '../../api/auth/signing-keys.js';
import { resultWithin } from '../../base/async/result-within.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { HttpCaller } from '../../client/files/http-caller.js';
import { textOf } from '../../client/files/read-body.js';
import { isAtLeast } from '../../client/release-check.js';
import type { Credentials } from '../../client/transport/connect-options.js';
import type { ClusterNode } from '../../cluster/node-rows.js';
import type { KvStore } from '../../meta/kv.js';
import type { Members } from '../../meta/raft/members.js';
import { UpstreamUnusable } from '../../tier/upstream.js';
import { engineOf, type ServerConfig } from '../config/config.js';
import { currentPeerTls } from '../config/peer-tls.js';
import type { Runtime } from '../config/runtime.js';
import type { HealthCheck } from '../health/health-monitor.js';
import { version } from '../version.js';
import { followNodes, type NodeView } from './follow-nodes.js';

const oldestRelease = '0.11.0';
const releasePrefix = 'release=';
const askingMillisecondsMax = 2000;
/** A node that has not named its release is asked again after this time. */
const askingPauseMilliseconds = 10_000;
const stopAll = `stop all servers, and then start them with ${version}`;

/** Nodes have had this capability since 0.8.0. Its absence shows the releases whose deletes are unsafe, without a call. */
const newestCapability = 'indexes-uploads';

/** What a node registers. A node of `oldestRelease` suspends GC beside a peer that lacks one of the constants. */
export const releaseCapabilities = [
  releasePrefix + version,
  'sweeps-parts',
  'writes-tombstones',
  'keeps-key-values',
  'encodes-blobs',
  'takes-frames',
  newestCapability,
];

const registeredRelease = ({ capabilities }: ClusterNode) =>
  capabilities.find((name) => name.startsWith(releasePrefix))?.slice(releasePrefix.length);

/** A program that has called RegisterNode lists nothing. */
const isServer = ({ capabilities }: ClusterNode) => capabilities.length > 0;

const mismatch = (who: string, release: string) =>
  `${who} runs Cairn ${release}, and ${version} works only with ${oldestRelease} or later`;

interface AskingDeps extends Pick<Runtime, 'clock' | 'random'> {
  readonly config: Pick<ServerConfig, 'nodeId' | 'meta' | 'raft' | 'bucket' | 'durability'>;
}

/** Throws `failed_precondition` if a node older than `oldestRelease` responds. Call it before anything is changed. */
export async function refuseOldNodes(deps: AskingDeps & Runtime & { readonly kv: KvStore }): Promise<void> {
  const { config, logger, clock } = deps;
  if (!engineOf(config).isShared) return;
  const signed = new SignedTokens({ keys: () => openSigningKeys(deps), clock });
  const token = new NodeToken({ signed, clock, nodeId: config.nodeId, keyGeneration: () => 0 });
  const view = await followNodes({ ...deps, ...config, tls: config.raft, token: () => token.text() });
  const nodes = view.nodes.list();
  const releases = await Promise.all(nodes.map((node) => releaseOf(deps, view, node))).finally(() => view.close());
  for (const [at, { nodeId, url, isOnline }] of nodes.entries()) {
    const release = releases[at];
    if (release !== undefined && !isAtLeast(release, oldestRelease))
      throw new CairnError('failed_precondition', `${mismatch(`node ${nodeId} at ${url}`, release)}: ${stopAll}`);
    // Servers on a bucket may be unable to call each other.
    if (release === undefined && isOnline && config.bucket !== undefined && nodeId !== config.nodeId)
      logger.warn(`${nodeId} at ${url} does not name its release. If it runs one before ${oldestRelease}, ${stopAll}`);
  }
}

/** Throws `UpstreamUnusable` if the server is older than `oldestRelease`. A port without HTTP does not show that. */
export async function refuseOldUpstream(
  deps: Omit<AskingDeps, 'config'>,
  url: string,
  tls: Credentials,
): Promise<void> {
  const release = await unlessSilent(deps.clock, (signal) => documentedRelease(deps, url, tls, signal));
  if (release === undefined || isAtLeast(release, oldestRelease)) return;
  const message = `${mismatch(`the upstream ${url}`, release)}: upgrade the upstream first`;
  throw new UpstreamUnusable(message, 'the upstream needs an upgrade');
}

export interface ReleaseGateDeps extends AskingDeps {
  readonly nodeView: Pick<NodeView, 'rows' | 'nodes' | 'peers'>;
  readonly members: Pick<Members, 'list'> | undefined;
}

/** The releases of the other nodes, for a server that is running. */
export class ReleaseGate {
  /** By node id. `since` changes when the node registers again. */
  readonly #asked = new Map<string, { since: number; at: number; release?: string | undefined; done: Promise<void> }>();

  constructor(private readonly deps: ReleaseGateDeps) {}

  /** Why no blob may be collected or converted now. Does not wait for the nodes that it asks. */
  obstacle(): string | undefined {
    const found = this.#others().flatMap((node) => {
      if (!node.isOnline || registeredRelease(node) !== undefined) return [];
      const isAncient = isServer(node) && !node.capabilities.includes(newestCapability);
      const release = this.#ask(node).release;
      if (release === undefined) return isAncient ? [mismatch(node.nodeId, `before ${oldestRelease}`)] : [];
      return isAtLeast(release, oldestRelease) ? [] : [mismatch(node.nodeId, release)];
    });
    return found[0];
  }

  readonly check: HealthCheck = {
    part: 'nodes',
    isShared: true,
    read: async () => {
      this.obstacle();
      await Promise.all(this.#asked.values().map(({ done }) => done));
      const obstacle = this.obstacle();
      if (obstacle === undefined) return [];
      const [message, advice] = [
        `garbage collection is suspended: ${obstacle}`,
        `stop it, and start it with ${version}`,
      ];
      return [{ code: 'old_release', state: 'degraded', message, advice }];
    },
  };

  /**
   * Whether every other server, online or not, has registered its release, as 0.12.0 and later ones do. False while a Raft
   * member has not registered, or this node is cut off from the metadata. True for a single server.
   */
  async areAllUpgraded(): Promise<boolean> {
    const { config, nodeView, members } = this.deps;
    if (!engineOf(config).isShared) return true;
    const names = (await members?.list())?.map(({ name }) => name) ?? [];
    return (
      nodeView.rows.isCurrent &&
      names.every((name) => nodeView.nodes.find(name) !== undefined) &&
      this.#others().every((node) => !isServer(node) || registeredRelease(node) !== undefined)
    );
  }

  #others(): ClusterNode[] {
    const { config, nodeView } = this.deps;
    return engineOf(config).isShared ? nodeView.nodes.list().filter(({ nodeId }) => nodeId !== config.nodeId) : [];
  }

  #ask(node: ClusterNode) {
    const { clock, nodeView } = this.deps;
    const known = this.#asked.get(node.nodeId);
    if (known?.since === node.since && (known.release || clock.monotonic() - known.at < askingPauseMilliseconds))
      return known;
    for (const nodeId of this.#asked.keys()) if (nodeView.nodes.find(nodeId) === undefined) this.#asked.delete(nodeId);
    const done = releaseOf(this.deps, nodeView, node).then((release) => {
      asked.release = release;
    });
    const asked: NonNullable<typeof known> = { since: node.since, at: clock.monotonic(), done };
    this.#asked.set(node.nodeId, asked);
    return asked;
  }
}

/** Undefined if the node has registered no release, and is silent. Never rejects. */
async function releaseOf(deps: AskingDeps, { peers }: Pick<NodeView, 'peers'>, node: ClusterNode) {
  const ask = async (signal: AbortSignal) => {
    try {
      return await peers.agentOf(node.nodeId).release(signal);
    } catch (error) {
      // A server on a bucket has no AgentService, and one with a wrong clock refuses the token.
      if (!['unimplemented', 'unauthenticated'].includes(errorCode(error))) throw error;
      return documentedRelease(deps, node.url, currentPeerTls(deps.config.raft)?.() ?? {}, signal);
    }
  };
  return registeredRelease(node) ?? unlessSilent(deps.clock, ask);
}

/** The version of the server's OpenAPI document, which needs no credentials. */
async function documentedRelease(
  { clock, random }: Omit<AskingDeps, 'config'>,
  url: string,
  tls: Credentials,
  signal: AbortSignal,
): Promise<unknown> {
  const timeouts = {
    connectTimeoutMilliseconds: 0,
    timeoutMilliseconds: 0,
    retryCount: 0,
    retryIntervalMilliseconds: 0,
  };
  const http = new HttpCaller({ ...tls, ...timeouts, addresses: [url], maxConnections: 1 }, clock, random);
  try {
    const { body } = await http.call({ method: 'GET', path: '/api/v1/openapi.json', isIdempotent: true, signal });
    return JSON.parse(await textOf(body)).info.version;
  } finally {
    http.close();
  }
}

async function unlessSilent(clock: Clock, ask: (signal: AbortSignal) => Promise<unknown>): Promise<string | undefined> {
  const late = new AbortController();
  const asking = ask(late.signal).catch(() => undefined);
  const release = await resultWithin(clock, askingMillisecondsMax, asking).finally(() => late.abort());
  return typeof release === 'string' && /^\d+\.\d+\.\d+/.test(release) ? release : undefined;
}
