// cairn.v1.MetaService: raw access to the metadata store, for admins only. The fast path shares the methods in
// `metaCalls`.

import type { ServiceImpl } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import type {
  CommitTxnRequest,
  GetKeyRequest,
  MetaService,
  RangeKeysRequest,
} from '../../../gen/cairn/v1/meta_service_pb.js';
import type { KvStore } from '../../../meta/kv.js';
import type { ServingState } from '../../common/serving-state.js';
import { respondsInJson } from '../blobs/batch-call.js';
import { untilDraining } from '../call/until-draining.js';
import {
  fromMetaCompare,
  fromMetaOperation,
  fromMetaRange,
  fromPageFields,
  metaRoles,
  PageFitter,
  toMetaItem,
  toMetaResult,
} from './meta-messages.js';
import { type WatchKeysDeps, watchKeys } from './watch-keys.js';

export function metaCalls(kv: KvStore) {
  return {
    async getKey(request: GetKeyRequest) {
      const item = await kv.get(request.key, readOptions(request));
      if (item === undefined) throw new CairnError('not_found', 'there is no such key');
      return { item: toMetaItem(item) };
    },
    /** `json` is whether the response is encoded as JSON. */
    async rangeKeys(request: RangeKeysRequest, json: boolean) {
      const options = { ...readOptions(request), ...fromPageFields(request) };
      const page = await kv.range(fromMetaRange(request.range), options);
      return { ...new PageFitter(json, request.withAccounts).fit(page), revision: BigInt(page.revision) };
    },
    async commitTxn({ compares, success, failure }: CommitTxnRequest, json: boolean) {
      const result = await kv.txn({
        compares: compares.map(fromMetaCompare),
        success: success.map(fromMetaOperation),
        failure: failure.map(fromMetaOperation),
      });
      const fitter = new PageFitter(json);
      return {
        succeeded: result.succeeded,
        revision: BigInt(result.revision),
        results: result.results.map((each) => toMetaResult(each, fitter)),
      };
    },
  };
}

export interface MetaServiceDeps extends WatchKeysDeps {
  readonly kv: KvStore;
  readonly serving: ServingState;
}

export function metaService(deps: MetaServiceDeps): ServiceImpl<typeof MetaService> {
  const { kv, serving } = deps;
  const calls = metaCalls(kv);
  return {
    getKey: calls.getKey,
    rangeKeys: (request, context) => calls.rangeKeys(request, respondsInJson(context)),
    commitTxn: (request, context) => calls.commitTxn(request, respondsInJson(context)),
    async countKeys(request) {
      return { count: BigInt(await kv.count(fromMetaRange(request.range), readOptions(request))) };
    },
    watchKeys: (request, context) =>
      untilDraining(serving, context.signal, (ends) => watchKeys(deps, request, respondsInJson(context), ends)),
    async compactHistory({ revision }) {
      await kv.compact(Number(revision));
      return {};
    },
    async getMetaStatus() {
      const status = await kv.status();
      return {
        engine: status.engine,
        nodeId: status.nodeId,
        role: metaRoles[status.role],
        term: BigInt(status.term),
        leaderId: status.leaderId ?? '',
        commitIndex: BigInt(status.commitIndex),
        appliedIndex: BigInt(status.appliedIndex),
        revision: BigInt(status.revision),
        peers: status.peers.map((peer) => ({
          nodeId: peer.nodeId,
          address: peer.address,
          nextIndex: BigInt(peer.nextIndex),
          matchIndex: BigInt(peer.matchIndex),
        })),
      };
    },
  };
}

function readOptions({ stale, revision }: { stale: boolean; revision: bigint }) {
  return { stale, revision: revision === 0n ? undefined : Number(revision) };
}
