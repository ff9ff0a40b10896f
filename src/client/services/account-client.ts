// The client for accounts, logins and tokens. Calls fail with `unauthenticated` if the credentials are invalid, and
// with `permission_denied` if they lack the permission.

import type { Client } from '@connectrpc/connect';
import { CairnError } from '../../base/errors.js';
import {
  type AccountService,
  type CreateTokenResponse,
  type Grant,
  type Token,
  type User,
  Operation as WireOperation,
  Role as WireRole,
} from '../../gen/cairn/v1/account_service_pb.js';
import { refuseOtherOptions } from '../arguments.js';
import { toCairnError } from '../transport/error-codes.js';

/** `reader`, `writer`, `admin` or `node`. */
export type RoleName = Lowercase<Exclude<keyof typeof WireRole, 'UNSPECIFIED'>>;
/** `read`, `write`, `delete`, `admin`, `node`. */
export type OperationName = Lowercase<Exclude<keyof typeof WireOperation, 'UNSPECIFIED' | 'CACHE'>>;

/** Allows operations on the names in a namespace: `read`, `write`, `delete`, or `cache`, which writes only cache keys. */
export interface GrantInfo {
  readonly namespace: string;
  readonly operations: readonly string[];
}

export interface AccountInfo {
  readonly name: string;
  readonly roles: readonly string[];
  /** What it allows in namespaces, in addition. Absent if there is nothing. */
  readonly grants?: readonly GrantInfo[] | undefined;
  readonly email: string;
  /** In Unix milliseconds. */
  readonly createdAt: number;
}

/** The identity and permissions of the caller's credentials. */
export interface Caller {
  /** Undefined on a server that has no accounts. */
  readonly account: AccountInfo | undefined;
  /** The operations that the credentials allow on the whole store. */
  readonly operations: readonly string[];
  /** What they allow in namespaces, in addition. Absent if there is nothing. */
  readonly grants?: readonly GrantInfo[] | undefined;
}

export interface TokenInfo {
  /** `revokeToken` takes this id. */
  readonly id: string;
  readonly label: string;
  readonly operations: readonly string[];
  /** What it allows in namespaces, in addition. Absent if there is nothing. */
  readonly grants?: readonly GrantInfo[] | undefined;
  readonly createdAt: number;
  /** Undefined if the token lasts until it is revoked. */
  readonly expiresAt: number | undefined;
  /** The id of the login or token that this token ends with. Absent if it is independent. */
  readonly parentId?: string;
}

export interface NewAccount {
  readonly name: string;
  readonly roles: readonly RoleName[];
  readonly grants?: readonly GrantInfo[] | undefined;
  /** Without a password, the account can only use tokens and client certificates. */
  readonly password?: string | undefined;
  readonly email?: string | undefined;
}

/** An omitted option sets no limit. An empty one is refused, because it is usually the result of a mistake. */
export interface NewToken {
  /** The token's account. Defaults to the caller's. */
  readonly account?: string | undefined;
  readonly label?: string | undefined;
  /** The allowed operations. Defaults to those that both the account and the caller are allowed. */
  readonly operations?: readonly OperationName[] | undefined;
  /** Limits the token to these namespaces, in place of `operations`. A grant that omits its operations gets all that it can. */
  readonly grants?: readonly (Pick<GrantInfo, 'namespace'> & Partial<GrantInfo>)[] | undefined;
  /** The lifetime in seconds. By default the token lasts until it is revoked. */
  readonly seconds?: number | undefined;
}

/** Account administration, implemented both for a running server and for an offline data directory. */
export interface AccountAdmin {
  addAccount(account: NewAccount): Promise<AccountInfo>;
  accounts(): AsyncIterable<AccountInfo>;
  setRoles(name: string, roles: readonly RoleName[]): Promise<AccountInfo>;
  /** Replaces the account's grant for a namespace, or removes it if it has no operations. */
  setGrant(name: string, grant: GrantInfo): Promise<AccountInfo>;
  removeAccount(name: string): Promise<void>;
  createToken(token: NewToken): Promise<TokenInfo & { readonly token: string }>;
  tokens(account: string | undefined): AsyncIterable<TokenInfo>;
  revokeToken(account: string | undefined, id: string): Promise<void>;
  /** Rotates the signing key. Existing logins and tokens stay valid for `overlapSeconds`; 0 ends them immediately. */
  rotateKey(overlapSeconds: number): Promise<void>;
  setPassword(name: string | undefined, password: string, oldPassword?: string): Promise<void>;
}

/** Returns the options as the protocol has them, where an empty value sets no limit. Throws `invalid_argument`. */
export function tokenRequestOf({ account, label = '', operations, grants, seconds }: NewToken) {
  const refuseEmpty = (isEmpty: boolean, option: string, effect: string) => {
    if (isEmpty) throw new CairnError('invalid_argument', `${option}: omit it for a token ${effect}`);
  };
  refuseEmpty(account === '', 'the account is empty', 'of your own account');
  refuseEmpty(seconds === 0, 'seconds is 0', 'that never expires');
  const lists = (grants ?? [{ operations }]).map((each) => each.operations);
  refuseEmpty(
    lists.some((list) => list?.length === 0),
    'operations is empty',
    'with all of them',
  );
  if (grants !== undefined && operations?.length) {
    throw new CairnError('invalid_argument', 'a token has operations or grants, not both');
  }
  const scope = grants?.map((grant) => ({ ...grant, operations: grant.operations ?? [] }));
  return { account: account ?? '', label, operations: operations ?? [], grants: scope, seconds: seconds ?? 0 };
}

export class AccountClient implements AccountAdmin {
  readonly #service: () => Promise<Client<typeof AccountService>>;

  constructor(service: () => Promise<Client<typeof AccountService>>) {
    this.#service = service;
  }

  async self(signal?: AbortSignal): Promise<Caller> {
    const { user, operations, grants } = await this.#call((service) => service.getUser({}, signal && { signal }));
    return { account: user && fromUser(user), operations: operations.map(fromWireOperation), ...withGrants(grants) };
  }

  async addAccount({ name, roles, grants = [], password, email = '', ...others }: NewAccount): Promise<AccountInfo> {
    refuseOtherOptions(others);
    const request = {
      username: name,
      roles: roles.map(toWireRole),
      grants: grants.map(toWireGrant),
      email,
      ...(password !== undefined && { password }),
    };
    return fromUser((await this.#call((service) => service.createUser(request))).user);
  }

  /** Creates the accounts that the server lacks, from the rows of a backup by name. Returns their names. */
  async restoreAccounts(records: Readonly<Record<string, Uint8Array>>): Promise<string[]> {
    return (await this.#call((service) => service.restoreUsers({ records }))).usernames;
  }

  /** Lists the accounts by name. */
  async *accounts(): AsyncGenerator<AccountInfo> {
    for (let pageToken = ''; ;) {
      const page = await this.#call((service) => service.listUsers({ pageSize: pageCount, pageToken }));
      yield* page.users.map(fromUser);
      if (page.nextPageToken === '') return;
      pageToken = page.nextPageToken;
    }
  }

  async setRoles(name: string, roles: readonly RoleName[]): Promise<AccountInfo> {
    const request = { username: name, roles: roles.map(toWireRole) };
    return fromUser((await this.#call((service) => service.setRoles(request))).user);
  }

  async setGrant(name: string, grant: GrantInfo): Promise<AccountInfo> {
    const request = { username: name, grant: toWireGrant(grant) };
    return fromUser((await this.#call((service) => service.setGrant(request))).user);
  }

  async removeAccount(name: string): Promise<void> {
    await this.#call((service) => service.deleteUser({ username: name }));
  }

  /** Without `name`, changes the caller's password, which requires the old one. Admins can set any account's. */
  async setPassword(name: string | undefined, password: string, oldPassword = ''): Promise<void> {
    await this.#call((service) => service.setPassword({ username: name ?? '', password, oldPassword }));
  }

  async createToken(wanted: NewToken) {
    const { account, label, operations, grants, seconds, ...others } = { ...wanted, ...tokenRequestOf(wanted) };
    refuseOtherOptions(others);
    const request = { username: account, label, expiresIn: BigInt(seconds) };
    const { accessToken, token } = await this.#call<Pick<CreateTokenResponse, 'accessToken' | 'token'>>((service) =>
      grants === undefined
        ? service.createToken({ ...request, operations: operations.map(toWireOperation) })
        : service.createScopedToken({ ...request, grants: grants.map(toWireGrant) }),
    );
    return { ...fromToken(token), token: accessToken };
  }

  async *tokens(account: string | undefined): AsyncGenerator<TokenInfo> {
    for (let pageToken = ''; ;) {
      const request = { username: account ?? '', pageSize: pageCount, pageToken };
      const page = await this.#call((service) => service.listTokens(request));
      yield* page.tokens.map(fromToken);
      if (page.nextPageToken === '') return;
      pageToken = page.nextPageToken;
    }
  }

  async revokeToken(account: string | undefined, id: string): Promise<void> {
    await this.#call((service) => service.revokeToken({ username: account ?? '', id }));
  }

  async rotateKey(overlapSeconds: number): Promise<void> {
    await this.#call((service) => service.rotateSigningKey({ overlapSeconds: BigInt(overlapSeconds) }));
  }

  async #call<T>(call: (service: Client<typeof AccountService>) => Promise<T>): Promise<T> {
    try {
      return await call(await this.#service());
    } catch (error) {
      throw toCairnError(error);
    }
  }
}

const pageCount = 100;

function toWireRole(name: RoleName): WireRole {
  return WireRole[name.toUpperCase() as Uppercase<RoleName>];
}

function toWireOperation(name: OperationName): WireOperation {
  return WireOperation[name.toUpperCase() as Uppercase<OperationName>];
}

function fromWireOperation(operation: WireOperation): string {
  return String(WireOperation[operation]).toLowerCase();
}

function toWireGrant({ namespace, operations, ...others }: GrantInfo) {
  refuseOtherOptions(others);
  return {
    namespace,
    operations: operations.map((name) => toWireOperation(name as OperationName) ?? WireOperation.UNSPECIFIED),
  };
}

export function withGrants(grants: readonly Grant[] = []): { readonly grants?: GrantInfo[] } {
  if (grants.length === 0) return {};
  return {
    grants: grants.map(({ namespace, operations }) => ({ namespace, operations: operations.map(fromWireOperation) })),
  };
}

function fromUser(user: User | undefined): AccountInfo {
  return {
    name: user?.username ?? '',
    roles: (user?.roles ?? []).map((role) => String(WireRole[role]).toLowerCase()),
    ...withGrants(user?.grants),
    email: user?.email ?? '',
    createdAt: Number(user?.createdAtMs ?? 0n),
  };
}

function fromToken(token: Token | undefined): TokenInfo {
  return {
    id: token?.id ?? '',
    label: token?.label ?? '',
    operations: (token?.operations ?? []).map(fromWireOperation),
    ...withGrants(token?.grants),
    createdAt: Number(token?.createdAtMs ?? 0n),
    expiresAt: token?.expiresAtMs === undefined ? undefined : Number(token.expiresAtMs),
    ...(token?.parentId && { parentId: token.parentId }),
  };
}
