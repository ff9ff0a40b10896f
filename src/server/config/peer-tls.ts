// The certificates with which a node calls the others, and admits them to its peer port. They follow their files.

import { X509Certificate } from 'node:crypto';
import type { Certificates } from '../../api/listener/tls-server.js';
import { Listeners } from '../../base/async/listeners.js';
import { CairnError } from '../../base/errors.js';
import type { PeerTls } from '../../meta/raft/peer-links.js';
import { CertificateFiles, type CertificateFilesDeps } from './certificate-files.js';
import type { RaftConfig } from './config.js';
import { loadAuthorities, loadKeyPair } from './load-certificates.js';

export interface OpenedPeerTls {
  readonly initial: PeerTls;
  readonly renewals: Listeners<[PeerTls]>;
  readonly files: CertificateFiles;
}

export async function openPeerTls(
  { cert, key, ca }: NonNullable<RaftConfig['tls']>,
  { clock, logger }: Pick<CertificateFilesDeps, 'clock' | 'logger'>,
): Promise<OpenedPeerTls> {
  const renewals = new Listeners<[PeerTls]>();
  const notForNodes = `${cert} lacks OU=node, so the other nodes refuse it`;
  const onChange = (changed: Certificates) => {
    if (!isForNodes(changed.cert)) throw new CairnError('failed_precondition', notForNodes);
    renewals.emit(toPeerTls(changed));
  };
  const { files, certificates } = await CertificateFiles.open({
    files: { cert, key, clientCa: ca },
    clock,
    logger,
    onChange,
  });
  if (!isForNodes(certificates.cert)) logger.warn(notForNodes);
  return { initial: toPeerTls(certificates), renewals, files };
}

/**
 * For the connections of replication, in any thread. The result reads the files for each new connection, and keeps the
 * previous certificates while they are unusable. `openPeerTls` logs that.
 */
export function currentPeerTls({ tls, ca }: Pick<RaftConfig, 'tls' | 'ca'>): (() => Partial<PeerTls>) | undefined {
  const caFile = tls?.ca ?? ca;
  if (caFile === undefined) return undefined;
  const load = (): Partial<PeerTls> => ({ ca: loadAuthorities(caFile), ...(tls && loadKeyPair(tls)) });
  let current = load();
  return () => {
    try {
      const changed = load();
      const losesUnit = tls !== undefined && isForNodes(current.cert!) && !isForNodes(changed.cert!);
      if (!losesUnit) current = changed;
    } catch {}
    return current;
  };
}

function isForNodes(cert: string): boolean {
  return /(^| \+ )OU=node($| \+ )/m.test(new X509Certificate(cert).subject);
}

function toPeerTls({ cert, key, clientCa }: Certificates): PeerTls {
  return { cert, key, ca: clientCa! };
}
