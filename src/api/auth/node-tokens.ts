// What the nodes of a cluster prove to one another with: short-lived tokens, signed by the key in the metadata that they share. So
// nodes need no accounts and no configuration, and an exchanged key ends their tokens, whereupon they sign new ones.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { operationsOf, type Principal } from './principal.js';
import type { SignedTokens, TokenClaims } from './signed-tokens.js';

/** The header of a call between nodes. */
export const nodeTokenHeader = 'x-cairn-node';

interface KeyTurns {
  /** Changes whenever the signing key may have. */
  keyTurn(): number;
}

export interface NodeTokenDeps extends KeyTurns {
  readonly signed: Pick<SignedTokens, 'sign'>;
  readonly clock: Pick<Clock, 'now'>;
  /** This node. */
  readonly nodeId: string;
}

/** The token that this node presents to others. */
export class NodeToken {
  readonly #deps: NodeTokenDeps;
  #signed: { readonly text: Promise<string>; readonly keyTurn: number; readonly renewAt: number } | undefined;

  constructor(deps: NodeTokenDeps) {
    this.#deps = deps;
  }

  /** Fails as the metadata does, when there is no good token at hand. */
  async text(): Promise<string> {
    const { signed, clock, nodeId } = this.#deps;
    const keyTurn = this.#deps.keyTurn();
    const now = clock.now();
    const known = this.#signed;
    if (known !== undefined && known.keyTurn === keyTurn && now < known.renewAt) return known.text;
    const milliseconds = limits.nodeTokenSeconds * 1000;
    const expiresAt = Math.floor((now + milliseconds) / 1000);
    const text = signed.sign({ kind: 'node', name: nodeId, id: '', turn: 0, expiresAt });
    const made = { text, keyTurn, renewAt: now + milliseconds / 2 };
    this.#signed = made;
    try {
      return await text;
    } catch (error) {
      if (this.#signed === made) this.#signed = undefined;
      throw error;
    }
  }
}

export interface NodeAuthorizerDeps extends KeyTurns {
  /** As `SignedTokens.verify` does for tokens of nodes. */
  verify(text: string): Promise<TokenClaims>;
  readonly clock: Pick<Clock, 'now'>;
}

interface KnownNode {
  readonly principal: Principal;
  readonly keyTurn: number;
  /** In milliseconds of Unix time. */
  readonly until: number;
}

/** Tells nodes from all other callers. Each token is verified once, and then remembered. */
export class NodeAuthorizer {
  readonly #deps: NodeAuthorizerDeps;
  /** By token, the longest known first. */
  readonly #known = new Map<string, KnownNode>();

  constructor(deps: NodeAuthorizerDeps) {
    this.#deps = deps;
  }

  /** Answers at once where it can. `unauthenticated` without a good token. */
  admit(token: string | null): Principal | Promise<Principal> {
    if (token === null) throw new CairnError('unauthenticated', 'only the nodes of this cluster may call this');
    const known = this.#known.get(token);
    const isGood = known?.keyTurn === this.#deps.keyTurn() && this.#deps.clock.now() < known.until;
    return isGood ? known.principal : this.#verify(token);
  }

  async #verify(token: string): Promise<Principal> {
    const keyTurn = this.#deps.keyTurn();
    const { name, expiresAt = 0 } = await this.#deps.verify(token);
    const principal: Principal = {
      name,
      roles: ['node'],
      operations: new Set(operationsOf(['node'])),
      session: undefined,
    };
    this.#known.delete(token);
    if (this.#known.size >= limits.nodeTokensRememberedCountMax) {
      const [oldest] = this.#known.keys();
      this.#known.delete(oldest!);
    }
    this.#known.set(token, { principal, keyTurn, until: expiresAt * 1000 });
    return principal;
  }
}
