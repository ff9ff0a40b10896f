// A caller of the model: its credentials, its rights, and what it has been entitled to learn.

import type { GrantOperation } from '../../../src/api/auth/grants.js';
import type { ServerProcess } from '../server-process.js';
import { Connection } from './connection.js';

/** `admin`, or an operation in a namespace. The empty namespace stands for blobs, for which any grant suffices. */
export type Right = readonly [operation: GrantOperation | 'admin', namespace: string];

export class Caller {
  /** By namespace. */
  readonly grants = new Map<string, readonly GrantOperation[]>();
  /** The fingerprints of the contents that it has sent, or has had the right to read. */
  readonly known = new Set<string>();
  isRevoked = false;
  #token: { readonly token: string; readonly id?: string } | undefined;
  readonly #connections = new Map<ServerProcess, Connection>();

  constructor(
    /** `root` is the admin, and `anonymous` has no account. */
    readonly name: string,
    private readonly newPath: () => string,
  ) {}

  get tokenId(): string | undefined {
    return this.#token?.id;
  }

  useToken(token: { readonly token: string; readonly id?: string }): void {
    this.close();
    this.#token = token;
    this.isRevoked = false;
  }

  /** Without what public namespaces add. */
  hasGrant([operation, namespace]: Right): boolean {
    if (this.name === 'root') return true;
    if (operation === 'admin' || this.isRevoked) return false;
    const granted = namespace === '' ? [...this.grants.values()].flat() : (this.grants.get(namespace) ?? []);
    return granted.includes(operation) || (operation === 'cache' && granted.includes('write'));
  }

  at(server: ServerProcess): Connection {
    if (!this.#connections.has(server)) {
      const connection = new Connection({ url: server.url, token: this.#token?.token }, this.newPath);
      connection.s3Url = `http://127.0.0.1:${server.s3Port}`;
      this.#connections.set(server, connection);
    }
    return this.#connections.get(server)!;
  }

  /** The responses since the last call. */
  takeResponses(): Buffer[] {
    return [...this.#connections.values()].flatMap(({ responses }) => responses.splice(0));
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }
}
