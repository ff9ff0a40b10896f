// Starts and stops one node of a Raft group: the driver wired to a real disk, network and clock. It reopens its directory,
// or bootstraps or joins a group. If its disk fails, the node stops and reports it; only a restart, which rereads the disk,
// recovers. raft-requests.ts serves its requests.

import { join, resolve as resolvePath } from 'node:path';
import { Listeners } from '../../base/async/listeners.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { FileWatch } from '../../base/monitoring/file-watch.js';
import type { Random } from '../../base/random.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { membersOf } from '../../lib/raft/configuration.js';
import type { Message } from '../../lib/raft/message.js';
import { type NodeId, noNode } from '../../lib/raft/node-id.js';
import type { RaftStatus } from '../../lib/raft/raft-core.js';
import { emptyLog, type StoredLog } from '../../lib/raft/recovery.js';
import { prefixRange, textKey } from '../keys.js';
import type { KvState } from '../kv-state.js';
import { Bootstrap } from './bootstrap.js';
import { CutOffDetector } from './cut-off-detector.js';
import { fetchSnapshot } from './fetch-snapshot.js';
import { type Group, type Member, newestVersion, refuseNewer } from './group.js';
import { readSecretFile, secretPath, writeSecretFile } from './group-secret.js';
import { type JoinContext, type JoinOptions, requestJoin, requestRole, resolveGroup } from './join-group.js';
import { KvStateMachine } from './kv-state-machine.js';
import { chooseOwnAddress, followAddresses, MemberAddresses } from './member-addresses.js';
import { type NodeIdentity, openNodeFile, writeNodeFile } from './node-file.js';
import { type OwnFault, watchOwnFault } from './own-fault.js';
import { isMemberAt, isOtherGroupAt } from './peer-calls.js';
import { PeerLinks, type PeerTls } from './peer-links.js';
import { listenToPeers, type PeerListener } from './peer-listener.js';
import type { MemberRequest, PeerHost } from './peer-service.js';
import { Probation, probationAdvice } from './probation.js';
import { RaftLogStore } from './raft-log-store.js';
import { RaftRequests } from './raft-requests.js';
import type { SnapshotFile } from './snapshot-file.js';
import { SnapshotStore } from './snapshot-store.js';
import { type NodeDriver, startDriver } from './start-driver.js';

export interface RaftNodeOptions extends JoinOptions {
  readonly listen: { readonly host: string; readonly port: number };
  /** `HOST:PORT` at which other nodes reach this one; if undefined, the address it listens on. */
  readonly advertise?: string | undefined;
  readonly tls: PeerTls | undefined;
  /** A copy of a member's file with the group's secret. Read only while this node has no group. */
  readonly joinSecretFile?: string | undefined;
  /** The newest entry version that this node understands. Only tests override it. */
  readonly versionMax?: number;
}

export interface RaftNodeDeps {
  readonly options: RaftNodeOptions;
  readonly directory: string;
  /** This machine's existing single-node metadata database, if any. A new group adopts it. */
  readonly metadata?: string | undefined;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: { warn(fields: object, message: string): void; info(fields: object, message: string): void };
  /** Frees some disk space for writes that cannot wait. */
  readonly makeSpace?: (() => Promise<void>) | undefined;
  /** While there is no leader, called repeatedly with the unresponsive peers; afterwards once with an empty list. `fault` explains their silence. */
  readonly onWaiting?: ((peers: readonly string[], fault?: OwnFault) => void) | undefined;
  /** Called when the node has stopped participating because of `error`. */
  readonly onFailed: (error: CairnError) => void;
  /** Called when the node has stopped because it has taken the place of another group's member; see probation.ts. */
  readonly onWrongDirectory?: ((message: string, advice: string) => void) | undefined;
  /** Gets checks of the files of the log and of the state. */
  readonly watch?: Pick<FileWatch, 'add'> | undefined;
  /** Delivers renewed certificates, which replace `options.tls` for new connections. */
  readonly renewals?: Pick<Listeners<[PeerTls]>, 'add'> | undefined;
}

const accountRows = prefixRange(textKey('auth/account/'));

export class RaftNode implements PeerHost {
  readonly #closing = new AbortController();
  readonly #replacedListeners = new Listeners();
  readonly #cutOff = new CutOffDetector();
  /** Members learned from a greeting, before the replicated group state lists them. */
  readonly #earlyMembers = new Map<NodeId, Member>();
  /** The senders of messages since the last `#reportWaiting`. */
  readonly #heard = new Set<NodeId>();
  #awaited: readonly string[] = [];
  #ownFault: OwnFault | undefined;
  #probation: Probation | undefined;
  /** The address of a mistaken caller that came before the node had started. */
  #earlyCaller: string | undefined;
  readonly #tls: PeerTls | undefined;
  #links!: PeerLinks;
  #listener!: PeerListener;
  #log: RaftLogStore | undefined;
  #machine: KvStateMachine | undefined;
  #driver: NodeDriver | undefined;
  readonly incarnation: string;
  readonly clock: Clock;
  readonly addresses = new MemberAddresses(() => this.group);
  readonly requests: RaftRequests;
  hasBegun = false;
  self!: Member;
  snapshots!: SnapshotStore;
  bootstrap!: Bootstrap;

  private constructor(private readonly deps: RaftNodeDeps) {
    this.clock = deps.clock;
    this.#tls = deps.options.tls && { ...deps.options.tls };
    deps.renewals?.add((tls) => {
      Object.assign(this.#tls!, tls);
      this.#listener?.setTls(tls);
    });
    this.incarnation = Buffer.from(deps.random.bytes(16)).toString('hex');
    this.requests = new RaftRequests({
      ...deps,
      id: () => this.self.id,
      group: () => this.group!,
      caller: () => this.#caller(),
      driver: () => this.#driver,
      send: (to, item) => this.#links.send(to, item),
      status: () => this.status(),
      clientOf: (id) => {
        const address = this.#addressOf(id);
        return address === undefined ? undefined : this.#links.clientAt(address);
      },
    });
  }

  /** Resolves once the node participates. An initial member waits for all the others, unless `signal` aborts. */
  static async open(deps: RaftNodeDeps, signal?: AbortSignal): Promise<RaftNode> {
    const node = new RaftNode(deps);
    const stop = () => node.#closing.abort();
    signal?.addEventListener('abort', stop);
    try {
      await node.#open();
      return node;
    } catch (error) {
      await node.close();
      throw error;
    } finally {
      signal?.removeEventListener('abort', stop);
    }
  }

  async #open(): Promise<void> {
    const { options, directory, fs, clock, random, logger, makeSpace, watch } = this.deps;
    let identity = await openNodeFile(fs, directory, options.name, random);
    this.hasBegun = identity.hasBegun;
    this.snapshots = await SnapshotStore.open(fs, join(directory, 'snapshots'));
    const { store, stored } = await RaftLogStore.open({
      fs,
      directory: join(directory, 'log'),
      random,
      clock,
      makeSpace,
      watch,
    });
    this.#log = store;
    await this.#listen(identity.id);
    this.#machine = await this.#openMachine();
    const { group } = this.#machine;
    if (identity.hasBegun) {
      const start = { incarnation: this.incarnation, isAdvertised: options.advertise !== undefined };
      this.self = { ...this.self, address: await chooseOwnAddress(this.#addressContext(), start) };
    }
    await writeSecretFile(fs, this.secretPath, { secret: group.groupId, port: this.#listener.port }).catch(
      (err: unknown) => logger.warn({ err }, "failed to write the group's secret file"),
    );
    if (stored === undefined) {
      if (identity.hasBegun) {
        throw new CairnError(
          'corrupt',
          `${options.name} has lost its Raft log: run \`cairn cluster replace ${options.name}\` on another node, then start it with an empty data directory and --join`,
        );
      }
      await store.begin(emptyLog(group));
      const isOnProbation = (this.bootstrap.names.length === 1 && this.deps.metadata === undefined) || undefined;
      identity = { ...identity, hasBegun: true, isOnProbation };
      await writeNodeFile(fs, directory, identity);
    }
    this.#start(stored ?? emptyLog(group));
    if (identity.isOnProbation) await this.#startProbation(identity);
    await this.#join(group);
  }

  /** Peers can call from here on, although the node has no state yet. */
  async #listen(id: NodeId): Promise<void> {
    const { options, clock, logger } = this.deps;
    this.#links = new PeerLinks({
      id,
      incarnation: this.incarnation,
      ownAddress: () => this.self.address,
      groupId: () => this.group?.groupId ?? '',
      addressOf: (id) => this.#addressOf(id),
      nameOf: (id) => this.#memberOf(id)?.name,
      tls: this.#tls,
      clock,
      onBroken: (to, err) => logger.warn({ err }, `${this.#describe(to)} is unreachable, or refuses this node`),
      onEnded: (to) => this.requests.forwarded.fail(to),
      onRestored: (to) => logger.info({}, `${this.#describe(to)} is reachable again`),
    });
    this.#listener = await listenToPeers(this, { listen: options.listen, tls: this.#tls });
    this.self = {
      id,
      name: options.name,
      address: options.advertise ?? `${options.listen.host}:${this.#listener.port}`,
    };
    const initialMembers = options.join.length > 0 ? [] : options.initialMembers;
    this.bootstrap = new Bootstrap(
      this.self,
      initialMembers.map(({ name }) => name),
      this.deps.metadata !== undefined,
    );
    this.#listener.serve();
    this.#reportWaiting();
  }

  /** A node without a state first bootstraps its group, or asks a member for it. */
  #openMachine(): Promise<KvStateMachine> {
    const { options, directory, fs, clock, makeSpace, watch } = this.deps;
    return KvStateMachine.open(
      {
        fs,
        directory: join(directory, 'state'),
        snapshots: this.snapshots,
        clock,
        makeSpace,
        watch,
        onReplaced: () => {
          this.#replacedListeners.emit();
        },
        onGroup: (group) => this.#links.keep(new Set(membersOf(group.configuration))),
        refuse: (group) => refuseNewer(group, options.name, this.#versionMax),
      },
      async () => {
        const given =
          options.joinSecretFile === undefined ? undefined : await readSecretFile(fs, options.joinSecretFile);
        return resolveGroup(this.#joinContext(given?.secret));
      },
    );
  }

  /** Waits until a new node is admitted. The node then updates its address and its role in the background. */
  async #join(group: Group): Promise<void> {
    if (membersOf(group.configuration).length === 0) {
      await requestJoin(this.#joinContext(), {
        group: () => this.group!,
        met: (members) => {
          for (const member of members) this.#earlyMembers.set(member.id, member);
        },
        onRefused: (err) => this.deps.logger.info({ err }, 'not admitted to the group yet; retrying'),
      });
    }
    const change = (changes: readonly MemberRequest[]) => this.requests.changeMembers(changes);
    void followAddresses({
      ...this.#addressContext(),
      addresses: this.addresses,
      hasLeader: () => this.#driver!.leader !== noNode,
      change,
    });
    void watchOwnFault({
      ...this.#addressContext(),
      addresses: this.addresses,
      silentPeers: () => (this.#driver!.leader === noNode ? this.#awaited : []),
      onResult: (fault) => {
        this.#ownFault = fault;
      },
    });
    void requestRole(this.#joinContext(), () => this.group!, change);
  }

  async #startProbation(identity: NodeIdentity): Promise<void> {
    const { fs, directory, clock, logger, onWrongDirectory } = this.deps;
    this.#probation = new Probation({
      name: identity.name,
      clock,
      isAlone: () => this.group!.members.length === 1,
      // A write is acknowledged before its rows can be read.
      isClosed: () => this.requests.readable().then(() => this.isClosed()),
      onFailed: (error) => {
        this.requests.refusal = error;
        onWrongDirectory?.(error.message, probationAdvice(identity.name));
        this.#cutOff.cutOffPermanently();
      },
      onPassed: () =>
        void writeNodeFile(fs, directory, { ...identity, isOnProbation: undefined }).catch((err: unknown) =>
          logger.warn({ err }, "failed to write the node's file"),
        ),
    });
    this.#probation.start();
    if (this.#earlyCaller !== undefined) await this.#probation.onMistaken(this.#earlyCaller);
  }

  onMistaken(callerAddress: string): void {
    if (this.#probation === undefined) this.#earlyCaller = callerAddress;
    else void this.#probation.onMistaken(callerAddress);
  }

  /** Whether a node of another group responds at the address of the member `name`. */
  async isInOtherGroup(name: string): Promise<boolean> {
    const member = this.group!.members.find((each) => each.name === name);
    return member !== undefined && isOtherGroupAt(this.#joinContext().context, this.#addressOf(member.id)!);
  }

  /** Calls those of the named members that this node may need, and returns the ones that do not respond in time. */
  async unreachedPeers(names: readonly string[], milliseconds: number): Promise<{ name: string; address: string }[]> {
    const { members, configuration } = this.group!;
    const votes = ({ id }: Member) => configuration.voters.includes(id);
    // Two learners never call each other.
    const peers = members.filter((member) => names.includes(member.name) && (votes(this.self) || votes(member)));
    const { context } = this.#joinContext();
    const unreached = peers.map(async (member) => {
      const address = this.#addressOf(member.id)!;
      return (await isMemberAt(context, member, address, milliseconds)) ? [] : [{ name: member.name, address }];
    });
    return (await Promise.all(unreached)).flat();
  }

  #reportWaiting(): void {
    const { clock, onWaiting } = this.deps;
    if (this.#closing.signal.aborted) return;
    const awaited = (this.#driver?.leader ?? noNode) === noNode ? this.#silentPeers() : [];
    if (awaited.length === 0) this.#ownFault = undefined;
    if (awaited.length > 0 || this.#awaited.length > 0) onWaiting?.(awaited, this.#ownFault);
    this.#awaited = awaited;
    this.#heard.clear();
    clock.after(metadataLimits.raftSilentPeerMilliseconds, () => this.#reportWaiting());
  }

  #silentPeers(): string[] {
    const voters = this.group?.members.filter(({ id }) => this.group!.configuration.voters.includes(id)) ?? [];
    if (voters.length > 0) {
      return voters.filter(({ id }) => id !== this.self.id && !this.#heard.has(id)).map(({ name }) => name);
    }
    const unmet = this.bootstrap.names.filter((name) => !this.bootstrap.members.some((met) => met.name === name));
    return [...unmet, ...this.deps.options.join];
  }

  get secretPath(): string {
    return secretPath(resolvePath(this.deps.directory));
  }

  /** With mutual TLS no secret is needed, since the caller's certificate proves that it is a node. */
  async isClosed(): Promise<boolean> {
    if (this.deps.options.tls !== undefined) return false;
    // A joining node has not received the accounts yet, and must not reveal the secret that it was given.
    if (!this.group!.members.some(({ id }) => id === this.self.id)) {
      throw new CairnError('unavailable', 'this node is joining its group');
    }
    return (await this.state.count(accountRows, {})) > 0;
  }

  #joinContext(secret = this.group?.groupId): JoinContext {
    const { options, metadata, clock, fs } = this.deps;
    const context = { links: this.#links, clock, signal: this.#closing.signal, self: this.self, fs, secret };
    return { options, metadata, context, bootstrap: this.bootstrap, versionMax: this.#versionMax };
  }

  #addressContext() {
    const { options, logger } = this.deps;
    const hints = [...options.initialMembers.map(({ address }) => address), ...options.join];
    return { group: () => this.group!, hints, logger, ...this.#joinContext() };
  }

  #start(stored: StoredLog): void {
    const { fs, random, clock, logger, onFailed } = this.deps;
    this.#driver = startDriver(
      {
        id: this.self.id,
        versionMax: this.#versionMax,
        log: this.#log!,
        machine: this.#machine!,
        clock,
        random,
        signal: this.#closing.signal,
        send: (message) => this.#links.send(message.to, message),
        fetchSnapshot: (from, index) =>
          this.#fetchSnapshot(from, index).catch((err: unknown) => {
            logger.warn({ err, from: this.#addressOf(from) }, 'failed to fetch a snapshot');
            throw err;
          }),
        discardSnapshot: ({ path }) => void fs.remove(path).catch(() => {}),
        afterTick: (driver) => {
          this.#cutOff.tick({ leader: driver.leader, isDiskStalled: driver.status().isDiskStalled });
          this.requests.leaderCalls.endOthers(driver.leader);
        },
        onFailed: (err) => {
          logger.warn({ err }, 'this node has stopped participating in its Raft group');
          onFailed(err);
        },
      },
      stored,
    );
  }

  /** Identifies this node in its calls to other members. */
  #caller(): { readonly groupId: string; readonly from: bigint } {
    return { groupId: this.group!.groupId, from: BigInt(this.self.id) };
  }

  #addressOf(id: NodeId): string | undefined {
    return this.addresses.of(id) ?? this.#earlyMembers.get(id)?.address;
  }

  #memberOf(id: NodeId): Member | undefined {
    return this.group?.members.find((each) => each.id === id) ?? this.#earlyMembers.get(id);
  }

  #describe(id: NodeId): string {
    return `${this.#memberOf(id)?.name ?? 'a new member'} at ${this.#addressOf(id)}`;
  }

  async #fetchSnapshot(from: NodeId, index: number): Promise<SnapshotFile> {
    const address = this.#addressOf(from);
    if (address === undefined) throw new CairnError('unavailable', 'the address of the leader is not known');
    const { fs } = this.deps;
    const target = { fs, path: this.snapshots.newPath(index) };
    return fetchSnapshot(this.#links.clientAt(address), { ...this.#caller(), index }, target, this.#closing.signal);
  }

  get #versionMax(): number {
    return this.deps.options.versionMax ?? newestVersion;
  }

  get group(): Group | undefined {
    return this.#machine?.group;
  }

  /** This node's applied state. A new object after `onReplaced`. */
  get state(): KvState {
    return this.#machine!.state;
  }

  status(): RaftStatus {
    return this.#driver!.status();
  }

  /** Calls back when `state` has been replaced. Returns a function that unsubscribes. */
  onReplaced(listener: () => void): () => void {
    return this.#replacedListeners.add(listener);
  }

  onCutOff(listener: () => void): () => void {
    return this.#cutOff.listen(listener);
  }

  /** See `CutOffDetector`. A stalled node that has a leader can still forward writes. */
  get isIsolated(): boolean {
    return this.#cutOff.isIsolated && this.#driver!.leader === noNode;
  }

  receive(message: Message): void {
    this.#links.heard(message.from);
    this.#heard.add(message.from);
    this.#driver?.receive(message);
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#probation?.close();
    this.requests.leaderCalls.close();
    this.#driver?.stop();
    this.#links?.close();
    await this.#listener?.close();
    await this.#log?.close();
    await this.#machine?.close();
  }
}
