// What the thread that owns the store and the metadata gives to workers, and what it answers them.

import type { Authorizer } from '../../api/auth/authorizer.js';
import type { Caller } from '../../api/auth/credentials.js';
import type { Permission, Principal } from '../../api/auth/principal.js';
import type { TokenClaims } from '../../api/auth/signed-tokens.js';
import type { Admission } from '../../api/rpc/call/rpc-deps.js';
import { reclaimShare } from '../../base/async/byte-budget.js';
import type { BlobStore, WriteResult } from '../../base/blob-store.js';
import type { Cluster } from '../../cluster/cluster.js';
import type { KvStore } from '../../meta/kv.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import type { MainThreadStore, SharedChange, SharedDeps } from '../../store/cas/main-thread-store.js';
import { type SharedHolds, shareHolds } from '../../store/gc/holds.js';
import type { SharedLeases } from '../../store/gc/leases.js';
import type { Replication } from '../backend/replication.js';
import type { Handlers } from './channel.js';
import { fileHandlers, type SharedFiles } from './file-proxy.js';
import { kvHandlers } from './kv-proxy.js';
import { ownStoreHandlers } from './local-replica-proxy.js';
import { storeHandlers } from './store-proxy.js';

/** Numbers that all threads share, each in shared memory of its own. */
export interface SharedNumbers {
  /** Bytes taken from the budget of streams, which all threads share. */
  readonly budgetBytes: Int32Array;
  /** Bytes taken from the budget of RPC messages, which all threads share. */
  readonly messageBytes: Int32Array;
  /** 1 from the first account on: then workers must authenticate every call. */
  readonly accountsExist: Int32Array;
  /** Incremented whenever cached credentials may have become invalid: see `TokenCache`. */
  readonly credentialGeneration: Int32Array;
  /** Counts up whenever the key that tokens are signed with may have been exchanged. */
  readonly keyTurn: Int32Array;
  /** 1 where other nodes have copies of the blobs. */
  readonly isReplicated: Int32Array;
  /** How many sweeps of this node's blobs are under way: see `PreparedDelete`. */
  readonly sweeps: Int32Array;
  /** Undefined where blobs stay until they are deleted. */
  readonly leases: SharedLeases | undefined;
  readonly holds: SharedHolds;
}

/** How much of each budget one worker holds. */
export type BudgetShares = Pick<SharedNumbers, 'budgetBytes' | 'messageBytes'>;

const number = () => new Int32Array(new SharedArrayBuffer(4));

export function newSharedNumbers(leases?: SharedLeases): SharedNumbers {
  return {
    ...{ budgetBytes: number(), messageBytes: number(), accountsExist: number(), keyTurn: number() },
    credentialGeneration: number(),
    ...{ isReplicated: number(), sweeps: number(), leases, holds: shareHolds() },
  };
}

export interface Sharing {
  readonly store: LocalStore;
  /** Deletes blobs for every thread. */
  readonly retaining: Pick<BlobStore, 'delete'>;
  readonly numbers: SharedNumbers;
  readonly maintenance: Pick<Cluster, 'refuseWrites'>;
  readonly files: SharedFiles;
  readonly authorizer: Authorizer;
  readonly admit: Admission;
  /** As `NodeGateParts.verify`. */
  verifyNode(token: string): Promise<TokenClaims>;
  /** Undefined for a node by itself. */
  readonly copies: SharedCopies | undefined;
}

/** What workers need to use the blobs of other nodes, too. */
export interface SharedCopies extends Pick<Replication, 'own' | 'addWriter' | 'spread'> {
  readonly kv: KvStore;
  /** The token that this node presents to others. */
  nodeToken(): Promise<string>;
}

/** A call as the worker that received it describes it. */
export interface AskedAdmission {
  readonly method: string;
  /** The headers that may hold tokens. */
  readonly headers: Readonly<Record<string, string>>;
  readonly caller: Caller;
  /** The number that the worker has given to the HTTP/2 session of the call. */
  readonly session: number | undefined;
}

export interface SharedWithWorker {
  readonly deps: SharedDeps;
  readonly shares: BudgetShares;
  readonly handlers: Handlers;
  /** Aborts during `release`, when no commit of the worker is in flight any more. */
  readonly gone: AbortSignal;
  /** Releases all that the worker held when it died: memory of the budgets, temporary files, writes and watches. */
  release(): Promise<void>;
}

/** Shares the store with one worker. */
export function shareWithWorker(sharing: Sharing, onChange: (change: SharedChange) => void): SharedWithWorker {
  const { deps, owner, end } = sharing.store.share(onChange);
  const shares = { budgetBytes: number(), messageBytes: number() };
  const gone = new AbortController();
  /** Objects that stand for the worker's HTTP/2 sessions, to which tokens belong. */
  const sessions = new Map<number, object>();
  const sessionOf = (id: number) => {
    const session = sessions.get(id) ?? {};
    sessions.set(id, session);
    return session;
  };
  return {
    deps,
    shares,
    gone: gone.signal,
    async release() {
      reclaimShare(sharing.numbers.budgetBytes, shares.budgetBytes);
      reclaimShare(sharing.numbers.messageBytes, shares.messageBytes);
      await end().finally(() => gone.abort());
    },
    handlers: {
      ...storeHandlers({
        ...inMaintenance(owner, sharing.maintenance),
        delete: (hashes, options) => sharing.retaining.delete(hashes, options),
      }),
      admit: ({ method, headers, caller, session }: AskedAdmission) =>
        sharing.admit(
          method,
          { get: (name) => headers[name] ?? null },
          caller,
          session === undefined ? undefined : sessionOf(session),
        ),
      verifyNode: (token: string) => sharing.verifyNode(token),
      ...(sharing.copies && copiesHandlers(sharing.copies, gone.signal)),
      ...fileHandlers(sharing.files),
      pass: ({ caller, need }: { caller: Caller; need: Permission }) => sharing.authorizer.admit(caller, need),
      readmit: ({ principal, need }: { principal: Principal; need: Permission }) =>
        sharing.authorizer.readmit(principal, need),
      sessionEnded: (id: number) => void sessions.delete(id),
    },
  };
}

function copiesHandlers({ own, kv, nodeToken, spread }: SharedCopies, gone: AbortSignal): Handlers {
  return {
    ...{ ...ownStoreHandlers(own, gone), ...kvHandlers(kv, gone) },
    nodeToken: () => nodeToken(),
    spread: ({ written, collectable }: { written: WriteResult; collectable: true | undefined }, signal: AbortSignal) =>
      spread(written, { collectable, signal }),
  };
}

/** Refuses new blobs from the worker while the node is in maintenance, as `MaintenanceStore` does. */
function inMaintenance(owner: MainThreadStore, maintenance: Sharing['maintenance']): MainThreadStore {
  const unlessRefused = async <T>(commit: () => Promise<T>): Promise<T> => {
    maintenance.refuseWrites();
    const committed = await commit();
    maintenance.refuseWrites();
    return committed;
  };
  return {
    ...owner,
    commitLarge: (...blob) => unlessRefused(() => owner.commitLarge(...blob)),
    commitMany: (...blobs) => unlessRefused(() => owner.commitMany(...blobs)),
  };
}
