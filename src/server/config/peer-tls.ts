// The certificates of a Raft node's peer port, which are reloaded when their files change.

import type { Certificates } from '../../api/listener/tls-server.js';
import { Listeners } from '../../base/async/listeners.js';
import type { PeerTls } from '../../meta/raft/peer-links.js';
import { CertificateFiles, type CertificateFilesDeps } from './certificate-files.js';
import type { RaftConfig } from './config.js';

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
  const onChange = (changed: Certificates) => renewals.emit(asText(changed));
  const { files, certificates } = await CertificateFiles.open({
    files: { cert, key, clientCa: ca },
    clock,
    logger,
    onChange,
  });
  return { initial: asText(certificates), renewals, files };
}

function asText({ cert, key, clientCa }: Certificates): PeerTls {
  return { cert: `${cert}`, key: `${key}`, ca: `${clientCa}` };
}
