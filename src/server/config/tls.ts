// Sets up TLS for the listeners, with certificates that are reloaded when their files change.

import { type Certificates, createTlsServer, type TlsServer } from '../../api/listener/tls-server.js';
import type { Clock } from '../../base/clock.js';
import { CertificateFiles } from './certificate-files.js';
import type { TlsFiles } from './config.js';
import type { createLogger } from './logger.js';

export interface OpenedTls {
  readonly end: TlsServer;
  readonly files: CertificateFiles;
}

export async function openTls(
  tlsFiles: TlsFiles,
  clock: Clock,
  logger: ReturnType<typeof createLogger>,
): Promise<OpenedTls> {
  let end: TlsServer | undefined;
  const onChange = (changed: Certificates) => end?.setCertificates(changed);
  const { files, certificates } = await CertificateFiles.open({ files: tlsFiles, clock, logger, onChange });
  end = createTlsServer(certificates, tlsFiles.clientAccount);
  return { end, files };
}
