// Keeps the certificates of a listener current. It reloads them on request, or when polling finds that a file has changed,
// since renewal tools rarely notify the server. After a failed load the old certificates stay in use, and each poll tries again.

import { X509Certificate } from 'node:crypto';
import { stat } from 'node:fs/promises';
import type { Certificates } from '../../api/listener/tls-server.js';
import { type Clock, parseTime } from '../../base/clock.js';
import { accessLimits } from '../../base/limits/access.js';
import type { TlsFiles } from './config.js';
import { loadAuthorities, loadKeyPair } from './load-certificates.js';
import type { createLogger } from './logger.js';

/** How often certificate files are checked for changes. */
const certificatesPollMilliseconds = 10_000;

export interface CertificateFilesDeps {
  readonly files: TlsFiles;
  readonly clock: Clock;
  readonly logger: ReturnType<typeof createLogger>;
  /** Called with each reloaded set. It may refuse one by throwing. */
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
  /** Of the files in use. Undefined after a failed load. */
  #lastFingerprint: string | undefined;
  /** The failure that was logged last, until a load succeeds. */
  #loggedFailure: string | undefined;
  #cancelPoll: () => void = () => {};
  #isClosed = false;

  private constructor(
    private readonly deps: CertificateFilesDeps,
    lastFingerprint: string | undefined,
  ) {
    this.#lastFingerprint = lastFingerprint;
    this.#schedulePoll();
  }

  /** Reads the files and starts polling them. Throws `failed_precondition` if they are missing or do not match. */
  static async open(deps: CertificateFilesDeps): Promise<{ files: CertificateFiles; certificates: Certificates }> {
    const lastFingerprint = await fingerprint(deps.files);
    const certificates = load(deps.files);
    const files = new CertificateFiles(deps, lastFingerprint);
    files.#recordValidity(certificates);
    return { files, certificates };
  }

  /** Of the certificate in use. */
  get validity(): Validity {
    return this.#validity;
  }

  /** Whether the latest reload has failed. */
  get hasFailed(): boolean {
    return this.#loggedFailure !== undefined;
  }

  /** Never rejects: failures are logged. */
  async reload(): Promise<void> {
    const current = await fingerprint(this.deps.files);
    this.#loggedFailure = undefined;
    this.#load(current);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPoll();
  }

  #load(current: string | undefined): void {
    const { files, logger, onChange } = this.deps;
    try {
      const certificates = load(files);
      onChange(certificates);
      this.#lastFingerprint = current;
      this.#loggedFailure = undefined;
      this.#recordValidity(certificates);
      logger.info({ certificate: files.cert }, 'certificates reloaded');
    } catch (error) {
      this.#lastFingerprint = undefined;
      if (String(error) === this.#loggedFailure) return;
      this.#loggedFailure = String(error);
      logger.error({ err: error }, 'reloading the certificates failed; keeping the old ones');
    }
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
    const current = await fingerprint(this.deps.files);
    // A file may be missing briefly while it is being replaced.
    if (current !== undefined && current !== this.#lastFingerprint) this.#load(current);
    if (!this.#isClosed) this.#schedulePoll();
  }
}

/** Returns a fingerprint that changes when any of the files does. Undefined if one of them is missing. */
async function fingerprint({ cert, key, clientCa }: TlsFiles): Promise<string | undefined> {
  const paths = [cert, key, ...(clientCa === undefined ? [] : [clientCa])];
  const stats = await Promise.all(paths.map((path) => stat(path, { bigint: true }))).catch(() => undefined);
  return stats?.map(({ ino, size, mtimeNs }) => `${ino} ${size} ${mtimeNs}`).join('\n');
}

function load({ cert, key, clientCa }: TlsFiles): Certificates {
  return { ...loadKeyPair({ cert, key }), clientCa: clientCa === undefined ? undefined : loadAuthorities(clientCa) };
}
