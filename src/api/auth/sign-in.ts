// Login, registration, token refresh and logout.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import type { Account } from './account-store.js';
import type { Accounts } from './accounts.js';
import { refuseWeak } from './password-check.js';
import type { Principal, Role } from './principal.js';

/** Lifetime of an access token. */
export const accessTokenSeconds = 900;

export interface IssuedTokens {
  readonly accessToken: string;
  readonly refreshToken: string;
  /** The access token's lifetime in seconds. */
  readonly expiresIn: number;
}

export interface SignInDeps {
  readonly accounts: Accounts;
  readonly clock: Pick<Clock, 'now'>;
  /** The role of self-registered accounts; undefined if registration is disabled. */
  readonly registrationRole: Role | 'none' | undefined;
}

export interface Registration {
  readonly name: string;
  readonly password: string;
  readonly email: string;
  /** The caller's address. A registration counts as a failed login, which rate limits registrations. */
  readonly address: string;
}

interface EndedLogin {
  readonly name: string;
  readonly id: string;
}

export class SignIn {
  constructor(private readonly deps: SignInDeps) {}

  /** Throws `unauthenticated` or `overloaded`; see `passwordCheck`. */
  async login(name: string, password: string, address: string): Promise<IssuedTokens & { readonly account: Account }> {
    const account = await this.deps.accounts.checkPassword(name, password, address);
    return { account, ...(await this.#begin(account)) };
  }

  /** Throws `failed_precondition` if registration is disabled or no account exists. See also `AccountStore.add`. */
  async register({ name, password, email, address }: Registration): Promise<IssuedTokens & { account: Account }> {
    const { accounts, registrationRole } = this.deps;
    if (registrationRole === undefined || !accounts.exist()) {
      throw new CairnError('failed_precondition', 'this server does not accept registrations');
    }
    refuseWeak(password);
    const report = await accounts.failures.attempt(name, address);
    report('failed');
    const passwordHash = await accounts.hasher.hash(password);
    const roles = registrationRole === 'none' ? [] : [registrationRole];
    const account = await accounts.accountStore.add({ name, roles, passwordHash, email });
    return { account, ...(await this.#begin(account)) };
  }

  /** Throws `unauthenticated` for an invalid refresh token. A reused one also revokes its login. */
  async refresh(refreshToken: string): Promise<IssuedTokens> {
    const { signed, logins } = this.deps.accounts;
    const { name, id, turn } = await signed.verify(refreshToken, ['refresh']);
    return this.#issue(name, id, (await logins.advance(name, id, turn)).turn);
  }

  /** Revokes the login of a refresh token, even a used one. Throws `unauthenticated` if it is invalid or expired. */
  async logout(refreshToken: string): Promise<EndedLogin> {
    const { signed, logins } = this.deps.accounts;
    const { name, id } = await signed.verify(refreshToken, ['refresh']);
    await logins.end(name, id);
    return { name, id };
  }

  /** Revokes the principal's login. Throws `failed_precondition` if it authenticated in another way. */
  async logoutOf({ name, session }: Principal): Promise<EndedLogin> {
    if (session?.kind !== 'login') throw new CairnError('failed_precondition', 'these credentials are not a login');
    await this.deps.accounts.logins.end(name, session.id);
    return { name, id: session.id };
  }

  async #begin(account: Account): Promise<IssuedTokens> {
    const { id, turn } = await this.deps.accounts.logins.begin(account);
    return this.#issue(account.name, id, turn);
  }

  async #issue(name: string, id: string, turn: number): Promise<IssuedTokens> {
    const { signed } = this.deps.accounts;
    const now = Math.floor(this.deps.clock.now() / 1000);
    const [accessToken, refreshToken] = await Promise.all([
      signed.sign({ kind: 'access', name, id, turn, expiresAt: now + accessTokenSeconds }),
      signed.sign({ kind: 'refresh', name, id, turn, expiresAt: now + accessLimits.refreshTokenSeconds }),
    ]);
    return { accessToken, refreshToken, expiresIn: accessTokenSeconds };
  }
}
