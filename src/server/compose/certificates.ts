// Watches the expiry of every certificate that the server presents, for its health and its metrics.

import { CertificateFiles } from '../config/certificate-files.js';
import type { TlsFiles } from '../config/config.js';
import { certificateCheck } from '../health/certificate-check.js';
import type { Foundation } from './foundation.js';

export async function watchCertificates({ config, metadata, monitor, clock, logger, closers }: Foundation) {
  // The threads that use a certificate load it themselves, and log its reloads.
  const quiet = logger.child({}, { level: 'silent' });
  const watch = async (tlsFiles: TlsFiles | undefined) => {
    if (tlsFiles === undefined) return undefined;
    const { files } = await CertificateFiles.open({ files: tlsFiles, clock, logger: quiet, onChange() {} });
    closers.add(() => files.close());
    return files;
  };
  const ofClients = await watch(config.tls);
  const ofPeers =
    metadata.peerCertificates ??
    (config.meta === 'level' ? undefined : await watch(config.raft.tls && { ...config.raft.tls, clientCa: undefined }));
  if (ofClients) monitor.add(certificateCheck('clients', ofClients, clock));
  if (ofPeers) monitor.add(certificateCheck('peers', ofPeers, clock));
  return {
    metrics: {
      certificateEnd: ofClients && (() => ofClients.validity.to),
      peerCertificateEnd: ofPeers && (() => ofPeers.validity.to),
    },
    async reload() {
      await Promise.all([ofClients?.reload(), ofPeers?.reload()]);
    },
  };
}
