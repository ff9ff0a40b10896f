// Loads the server's TLS certificates, and reloads them on request or when polling finds that a file has changed, since
// renewal tools rarely notify the server. If the new files are invalid, the old certificates stay in use.

import { X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { createSecureContext } from 'node:tls';
import type { Certificates } from '../../api/listener/tls-server.js';
import { type Clock, parseTime } from '../../base/clock.js';
import { CairnError, isError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import { decodeText } from '../../base/text/decode-text.js';
import type { TlsFiles } from './config.js';
import type { createLogger } from './logger.js';

/** How often certificate files are checked for changes. */
const certificatesPollMilliseconds = 10_000;

export interface CertificateFilesDeps {
  readonly files: TlsFiles;
  readonly clock: Clock;
  readonly logger: ReturnType<typeof createLogger>;
  /** Called after each successful reload. */
  readonly onChange: (certificates: Certificates) => void;
}

/** When a certificate is valid, in Unix milliseconds. */
export interface Validity {
  readonly from: number;
  readonly to: number;
  readonly toText: string;
}

export class CertificateFiles {
  #validity!: Validity;
  #lastFingerprint: string;
  #cancelPoll: () => void = () => {};
  #isClosed = false;

  private constructor(
    private readonly deps: CertificateFilesDeps,
    lastFingerprint: string,
  ) {
    this.#lastFingerprint = lastFingerprint;
    this.#schedulePoll();
  }

  /** Reads the files and starts polling them. Throws `failed_precondition` if they are missing or do not match. */
  static async open(deps: CertificateFilesDeps): Promise<{ files: CertificateFiles; certificates: Certificates }> {
    const lastFingerprint = await fingerprint(deps.files);
    const certificates = await read(deps.files);
    const files = new CertificateFiles(deps, lastFingerprint);
    files.#recordValidity(certificates);
    return { files, certificates };
  }

  /** Of the certificate in use. */
  get validity(): Validity {
    return this.#validity;
  }

  /** Never rejects: failures are logged. */
  async reload(): Promise<void> {
    const { files, logger, onChange } = this.deps;
    try {
      this.#lastFingerprint = await fingerprint(files);
      const certificates = await read(files);
      onChange(certificates);
      this.#recordValidity(certificates);
      logger.info({ certificate: files.cert }, 'certificates reloaded');
    } catch (error) {
      logger.error({ err: error }, 'reloading the certificates failed; keeping the old ones');
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPoll();
  }

  #recordValidity({ cert }: Certificates): void {
    const { clock, files, logger } = this.deps;
    const { validFrom, validTo } = new X509Certificate(cert);
    this.#validity = { from: parseTime(validFrom), to: parseTime(validTo), toText: validTo };
    if (this.#validity.to - clock.now() > accessLimits.certificateExpiryWarningMilliseconds) return;
    logger.warn({ certificate: files.cert, validTo }, 'the certificate has expired or expires soon');
  }

  #schedulePoll(): void {
    this.#cancelPoll = this.deps.clock.after(certificatesPollMilliseconds, () => void this.#poll());
  }

  async #poll(): Promise<void> {
    // A file may be missing briefly while it is being replaced.
    const now = await fingerprint(this.deps.files).catch(() => this.#lastFingerprint);
    if (now !== this.#lastFingerprint) await this.reload();
    if (!this.#isClosed) this.#schedulePoll();
  }
}

/** Returns a fingerprint that changes when any of the files does. */
async function fingerprint({ cert, key, clientCa }: TlsFiles): Promise<string> {
  const paths = [cert, key, ...(clientCa === undefined ? [] : [clientCa])];
  const stats = await Promise.all(paths.map((path) => withTlsError(path, () => stat(path, { bigint: true }))));
  return stats.map(({ ino, size, mtimeNs }) => `${ino} ${size} ${mtimeNs}`).join('\n');
}

async function read(files: TlsFiles): Promise<Certificates> {
  const content = (path: string) => withTlsError(path, async () => Buffer.from(decodeText(await readFile(path))));
  const [cert, key, clientCa] = await Promise.all([
    content(files.cert),
    content(files.key),
    files.clientCa === undefined ? undefined : content(files.clientCa),
  ]);
  // OpenSSL's message is safe to show: it describes the format of the files, and does not quote their contents.
  await withTlsError(`${files.cert} with ${files.key}`, () => createSecureContext({ cert, key }));
  if (clientCa !== undefined) await withTlsError(files.clientCa!, () => new X509Certificate(clientCa));
  return { cert, key, clientCa };
}

async function withTlsError<T>(path: string, work: () => Promise<T> | T): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    const reason = isError(cause) ? cause.message : String(cause);
    throw new CairnError('failed_precondition', `${path} cannot be used for TLS: ${reason}`, { cause });
  }
}
