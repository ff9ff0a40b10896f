// Node-to-node authentication with short-lived tokens, signed with the key in the shared metadata, so nodes need no
// accounts or configuration. After a key rotation, each node signs a new token.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import { operationsOf, type Principal } from './principal.js';
import type { SignedTokens, TokenClaims } from './signed-tokens.js';

/** Lifetime of node-to-node tokens, which are renewed at half-life, and how many a node caches. */
export const nodeTokenSeconds = 3600;
const nodeTokensRememberedCountMax = 16_384;

export const nodeTokenHeader = 'x-cairn-node';

interface KeyGeneration {
  /** Changes whenever the signing key may have changed. */
  keyGeneration(): number;
}

export interface NodeTokenDeps extends KeyGeneration {
  readonly signed: Pick<SignedTokens, 'sign'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly nodeId: string;
}

/** The token that this node presents to others. */
export class NodeToken {
  #signed: { readonly text: Promise<string>; readonly keyGeneration: number; readonly renewAt: number } | undefined;

  constructor(private readonly deps: NodeTokenDeps) {}

  /** Returns the cached token, or signs a new one, which may need a metadata read. */
  async text(): Promise<string> {
    const { signed, clock, nodeId } = this.deps;
    const keyGeneration = this.deps.keyGeneration();
    const now = clock.now();
    const known = this.#signed;
    if (known !== undefined && known.keyGeneration === keyGeneration && now < known.renewAt) return known.text;
    const milliseconds = nodeTokenSeconds * 1000;
    const expiresAt = Math.floor((now + milliseconds) / 1000);
    const text = signed.sign({ kind: 'node', name: nodeId, id: '', turn: 0, expiresAt });
    const made = { text, keyGeneration, renewAt: now + milliseconds / 2 };
    this.#signed = made;
    try {
      return await text;
    } catch (error) {
      if (this.#signed === made) this.#signed = undefined;
      throw error;
    }
  }
}

export interface NodeAuthorizerDeps extends KeyGeneration {
  /** `SignedTokens.verify` for node tokens. */
  verify(text: string): Promise<TokenClaims>;
  readonly clock: Pick<Clock, 'now'>;
}

interface KnownNode {
  readonly principal: Principal;
  readonly keyGeneration: number;
  /** Milliseconds since the Unix epoch. */
  readonly until: number;
}

/** Admits only the cluster's nodes. Each token is verified once and then cached. */
export class NodeAuthorizer {
  /** By token. */
  readonly #known = boundedMap<string, KnownNode>(nodeTokensRememberedCountMax);

  constructor(private readonly deps: NodeAuthorizerDeps) {}

  /** Synchronous on a cache hit. Throws `unauthenticated` without a valid token. */
  admit(token: string | null): Principal | Promise<Principal> {
    if (token === null) throw new CairnError('unauthenticated', 'only nodes of this cluster may call this method');
    const known = this.#known.peek(token);
    const isValid = known?.keyGeneration === this.deps.keyGeneration() && this.deps.clock.now() < known.until;
    return isValid ? known.principal : this.#verify(token);
  }

  async #verify(token: string): Promise<Principal> {
    const keyGeneration = this.deps.keyGeneration();
    const { name, expiresAt = 0 } = await this.deps.verify(token);
    const principal: Principal = {
      name,
      roles: ['node'],
      operations: new Set(operationsOf(['node'])),
      session: undefined,
    };
    this.#known.set(token, { principal, keyGeneration, until: expiresAt * 1000 });
    return principal;
  }
}
