// The certificates with which a node calls the others, and admits them to its peer port. They follow their files.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import type { Certificates } from '../../api/listener/tls-server.js';
import { Listeners } from '../../base/async/listeners.js';
import { CairnError } from '../../base/errors.js';
import type { PeerTls } from '../../meta/raft/peer-links.js';
import { CertificateFiles, type CertificateFilesDeps } from './certificate-files.js';
import type { RaftConfig } from './config.js';
import { readPem } from './read-pem.js';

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
    renewals.emit(asText(changed));
  };
  const { files, certificates } = await CertificateFiles.open({
    files: { cert, key, clientCa: ca },
    clock,
    logger,
    onChange,
  });
  if (!isForNodes(certificates.cert)) logger.warn(notForNodes);
  return { initial: asText(certificates), renewals, files };
}

/**
 * For the connections of replication, in any thread. The result reads the files for each new connection, and keeps the
 * previous certificates while they are unusable. `openPeerTls` logs that.
 */
export function currentPeerTls({ cert, key, ca }: NonNullable<RaftConfig['tls']>): () => PeerTls {
  const read = () => ({ cert: readPem(cert), key: readPem(key), ca: readPem(ca) });
  let current = read();
  return () => {
    try {
      const changed = read();
      // These throw for a file that is empty or half replaced. Without a CA, Node would trust the public ones.
      const isPair = new X509Certificate(changed.cert).checkPrivateKey(createPrivateKey(changed.key));
      new X509Certificate(changed.ca);
      const losesUnit = isForNodes(current.cert) && !isForNodes(changed.cert);
      if (isPair && !losesUnit) current = changed;
    } catch {}
    return current;
  };
}

function isForNodes(cert: string | Buffer): boolean {
  return /(^| \+ )OU=node($| \+ )/m.test(new X509Certificate(cert).subject);
}

function asText({ cert, key, clientCa }: Certificates): PeerTls {
  return { cert: `${cert}`, key: `${key}`, ca: `${clientCa}` };
}
