// Opens the settings of namespaces, and what enforces their quotas and keep rules.

import type { RecordAudit } from '../../api/audit/audit-entry.js';
import type { Closers } from '../../base/async/closers.js';
import type { Listeners } from '../../base/async/listeners.js';
import { FollowedRows } from '../../meta/followed-rows.js';
import type { KvStore } from '../../meta/kv.js';
import { UploadIndex } from '../../names/file/session/upload-index.js';
import { KeyQuotas, type KeyQuotasDeps } from '../../names/namespace/key-quotas.js';
import { NameQuotas } from '../../names/namespace/name-quotas.js';
import { countNamedBytes } from '../../names/namespace/named-bytes.js';
import { NamespaceCatalog, namespacesPrefix } from '../../names/namespace/namespace-catalog.js';
import { VersionPruner, type VersionPrunerDeps } from '../../names/namespace/version-pruner.js';
import { contentSizeCheck } from '../backend/write-space.js';
import type { ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';

export interface NamespacesComposition {
  readonly catalog: NamespaceCatalog;
  /** The rules for writes to names. */
  readonly rules: NameQuotas;
  readonly uploadIndex: UploadIndex;
  /** `isCurrent` is false if the watch of the settings is down. */
  onChange(listener: (isCurrent: boolean) => void): void;
  /** Starts the quotas of cache keys, which need the backend. */
  openKeyQuotas(deps: Pick<KeyQuotasDeps, 'keys' | 'scan' | 'idleSeconds' | 'sizes' | 'refuseWrites'>): KeyQuotas;
  startPruner(deps: PrunerDeps): VersionPruner;
}

interface PrunerDeps extends Pick<VersionPrunerDeps, 'files' | 'treeNames' | 'tasks' | 'scansAll'> {
  readonly writtenKeys: Pick<Listeners<[Uint8Array]>, 'add'>;
  readonly audit: RecordAudit | undefined;
}

export async function openNamespaces(
  { config, kv, clock, random, logger }: Runtime & { readonly config: ServerConfig; readonly kv: KvStore },
  closers: Closers,
): Promise<NamespacesComposition> {
  const rows = await FollowedRows.open({
    kv,
    clock,
    prefix: namespacesPrefix,
    onFailed: (err) => logger.warn({ err }, 'watching the settings of namespaces failed; retrying'),
  });
  closers.add(() => rows.close());
  const catalog = new NamespaceCatalog({ kv, rows, clock, random });
  const uploadIndex = new UploadIndex(kv);
  let started: VersionPruner | undefined;
  const rules = new NameQuotas({
    checkSize: contentSizeCheck(config),
    catalog,
    clock,
    count: (namespace) => countNamedBytes(kv, clock, uploadIndex, namespace),
    prune: async (namespace) => started?.pruneNow(namespace) ?? 0,
  });
  rows.onChange(() => rules.onSettingsChanged());
  return {
    catalog,
    rules,
    uploadIndex,
    onChange: (listener) => void rows.onChange(() => listener(rows.isCurrent)),
    openKeyQuotas(deps) {
      const quotas = new KeyQuotas({
        ...deps,
        catalog,
        names: rules,
        clock,
        cacheBytesMax: config.cache?.bytesMax,
        onTrimmed: (namespace, keys) =>
          logger.info({ namespace, keys }, 'deleted the least recently used cache keys over a quota'),
      });
      rows.onChange(() => rows.isCurrent && quotas.onSettingsChanged());
      return quotas;
    },
    startPruner(deps) {
      const pruner = new VersionPruner({
        ...deps,
        kv,
        clock,
        catalog,
        onPruned({ kind, name, versions }) {
          const details = { kind, name, count: versions.length, versions };
          deps.audit?.({ event: 'delete', address: '', method: 'keep rule', outcome: 'ok', details });
        },
      });
      deps.writtenKeys.add((key) => pruner.onWritten(key));
      rows.onChange(() => pruner.onSettingsChanged());
      pruner.onSettingsChanged();
      started = pruner;
      return pruner;
    },
  };
}
