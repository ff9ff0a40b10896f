// A test certificate authority, whose files go into a temporary directory.

import type { KeyObject } from 'node:crypto';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll } from 'vitest';
import { newKeys, signCertificate } from './x509.js';

export interface CertificateFile {
  /** Paths of PEM files. */
  readonly cert: string;
  readonly key: string;
}

/** Creates an authority before the first test of the file or `describe`, and removes it after the last. */
export function useAuthority(): TestAuthority {
  const authority = new TestAuthority();
  beforeAll(() => authority.open());
  afterAll(() => authority.remove());
  return authority;
}

export class TestAuthority {
  #directory: string | undefined;
  #key: KeyObject | undefined;
  #server: CertificateFile | undefined;
  #count = 0;

  open(): void {
    this.#directory = mkdtempSync(join(tmpdir(), 'cairn-certificates-'));
    const { publicKey, privateKey } = newKeys();
    this.#key = privateKey;
    const own = { subject: 'test', issuer: 'test', publicKey, issuerKey: privateKey };
    writeFileSync(this.ca, signCertificate({ ...own, days: 2, isAuthority: true }));
  }

  /** Path of the authority's own certificate. */
  get ca(): string {
    return this.#path('ca.pem');
  }

  /** A server certificate, issued on first use. */
  get server(): CertificateFile {
    this.#server ??= this.issue('localhost');
    return this.#server;
  }

  /**
   * Makes a certificate for localhost and the loopback addresses, valid
   * for servers and clients. With 0 `days` it has expired already.
   */
  issue(commonName: string, { days = 1 } = {}): CertificateFile {
    const name = String(++this.#count);
    const [key, cert] = [this.#path(`${name}.key`), this.#path(`${name}.pem`)];
    const { publicKey, privateKey } = newKeys();
    const request = { subject: commonName, issuer: 'test', publicKey, issuerKey: this.#key!, days, isAuthority: false };
    writeFileSync(key, privateKey.export({ type: 'pkcs8', format: 'pem' }));
    writeFileSync(cert, signCertificate(request));
    return { cert, key };
  }

  /** Creates certificate files for a server to watch. `put` replaces their contents. */
  place(first: CertificateFile): { readonly files: CertificateFile; put(from: CertificateFile): void } {
    const name = String(++this.#count);
    const files = { cert: this.#path(`${name}-live.pem`), key: this.#path(`${name}-live.key`) };
    const put = (from: CertificateFile) => {
      copyFileSync(from.key, files.key);
      copyFileSync(from.cert, files.cert);
    };
    put(first);
    return { files, put };
  }

  /** The authority's certificate, which clients need to trust the servers. */
  get trusted(): Buffer {
    return readFileSync(this.ca);
  }

  /** Node's TLS options for a server with the certificate `server`. */
  get serverOptions() {
    return { cert: readFileSync(this.server.cert), key: readFileSync(this.server.key), ca: this.trusted };
  }

  remove(): void {
    if (this.#directory !== undefined) rmSync(this.#directory, { recursive: true });
  }

  #path(name: string): string {
    return join(this.#directory!, name);
  }
}
