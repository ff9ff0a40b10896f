// cairn.v1.AccountService. The authorizer checks the permission for a method; this file checks which account a call may
// affect.

import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import {
  AccountService,
  type CreateTokenRequest,
  type CreateUserRequest,
  type ListTokensRequest,
  type ListUsersRequest,
  type SetPasswordRequest,
} from '../../../gen/cairn/v1/account_service_pb.js';
import type { Accounts } from '../../auth/accounts.js';
import { mintToken, type TokenRequest } from '../../auth/mint-token.js';
import { exchangeToken } from '../../auth/oidc/exchange-token.js';
import { refuseWeak } from '../../auth/password-check.js';
import { authorize, type Principal } from '../../auth/principal.js';
import type { SignIn } from '../../auth/sign-in.js';
import { callerKey, callStateKey, principalKey, principalOf } from '../call/call-state.js';
import { shortPageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';
import {
  fromWireGrants,
  fromWireOperations,
  fromWireRoles,
  toTokenMessage,
  toUserMessage,
  toWireGrants,
  toWireOperations,
} from './account-messages.js';

export interface AccountServiceDeps {
  readonly accounts: Accounts;
  readonly signIn: SignIn;
  readonly clock: Pick<Clock, 'now'>;
}

export function accountService(deps: AccountServiceDeps): ServiceImpl<typeof AccountService> {
  const { accounts, signIn } = deps;
  const { accountStore } = accounts;
  return {
    async login({ username, password }, context) {
      return signedIn(await signIn.login(username, password, context.values.get(callerKey).address));
    },
    async register({ username: name, password, email }, context) {
      const { address } = context.values.get(callerKey);
      return signedIn(await signIn.register({ name, password, email, address }));
    },
    async refreshToken({ refreshToken }) {
      const { expiresIn, ...tokens } = await signIn.refresh(refreshToken);
      return { ...tokens, expiresIn: BigInt(expiresIn) };
    },
    async logout({ refreshToken }, context) {
      const { name, id } =
        refreshToken === ''
          ? await signIn.logoutOf(await accounts.authorizer.admit(context.values.get(callerKey), 'account'))
          : await signIn.logout(refreshToken);
      const call = context.values.get(callStateKey);
      if (call) call.audit = { event: 'logout', account: name, credential: `login:${id}`, details: {} };
      return {};
    },
    async getUser(_, context) {
      const { name, roles, operations, grants } = principalOf(context);
      // An OIDC caller has no account, and neither has any caller on a tier.
      const account =
        name === ''
          ? undefined
          : ((await accountStore.get(name)) ?? { name, roles: [...roles], email: '', createdAt: 0 });
      return {
        ...(account && { user: toUserMessage(account) }),
        operations: toWireOperations(operations),
        grants: toWireGrants(grants),
      };
    },
    restoreUsers: async ({ records }) => ({ usernames: await accounts.accountStore.restore(records) }),
    async createUser(request) {
      return { user: toUserMessage(await createUser(deps, request)) };
    },
    listUsers: (request) => listUsers(deps, request),
    async setRoles({ username, roles }) {
      return { user: toUserMessage(await accountStore.setRoles(username, fromWireRoles(roles))) };
    },
    async setGrant({ username, grant = { namespace: '', operations: [] } }) {
      return { user: toUserMessage(await accountStore.setGrant(username, fromWireGrants([grant])[0]!)) };
    },
    async deleteUser({ username }) {
      await accountStore.remove(username);
      return {};
    },
    async setPassword(request, context) {
      await setPassword(deps, request, context);
      return {};
    },
    createToken: (request, context) =>
      createToken(deps, request, principalOf(context), { operations: fromWireOperations(request.operations) }),
    createScopedToken: (request, context) =>
      createToken(deps, request, principalOf(context), { operations: [], grants: fromWireGrants(request.grants) }),
    listTokens: (request, context) => listTokens(deps, request, principalOf(context)),
    async revokeToken({ username, id }, context) {
      const caller = principalOf(context);
      const name = ownerOf(caller, username);
      if (!mayManage(caller, id)) {
        throw new CairnError('permission_denied', 'a restricted token can revoke only itself');
      }
      await accountStore.revokeToken(name, id);
      return {};
    },
    async rotateSigningKey({ overlapSeconds }) {
      await accounts.rotateKey(Number(overlapSeconds));
      return {};
    },
  };
}

/** Returns the target account, by default the caller's own. Only admins may name another. */
function ownerOf(caller: Principal, username: string): string {
  const name = username === '' ? caller.name : username;
  if (name === '')
    throw new CairnError(
      'invalid_argument',
      'username is required for an anonymous caller; a server without accounts needs no token',
    );
  if (name !== caller.name) authorize(caller, 'admin');
  return name;
}

function mayManage({ isLimited, session }: Principal, tokenId: string): boolean {
  return !isLimited || tokenId === session?.id;
}

function signedIn({ account, accessToken, refreshToken, expiresIn }: Awaited<ReturnType<SignIn['login']>>) {
  return { user: toUserMessage(account), accessToken, refreshToken, expiresIn: BigInt(expiresIn) };
}

async function createUser(
  { accounts }: AccountServiceDeps,
  { username, password, roles, grants, email }: CreateUserRequest,
) {
  if (password !== undefined) refuseWeak(password);
  const passwordHash = password === undefined ? undefined : await accounts.hasher.hash(password);
  return accounts.accountStore.add({
    name: username,
    roles: fromWireRoles(roles),
    grants: fromWireGrants(grants),
    passwordHash,
    email,
  });
}

async function listUsers(
  { accounts: { accountStore } }: AccountServiceDeps,
  { pageSize, pageToken }: ListUsersRequest,
) {
  const list = `${AccountService.typeName}/ListUsers`;
  const after = pageToken === '' ? undefined : Buffer.from(decodePageToken(list, pageToken)).toString();
  const limit = shortPageCount(pageSize);
  // Fetch one extra entry to detect whether another page follows.
  const [found, totalCount] = await Promise.all([accountStore.list({ after, limit: limit + 1 }), accountStore.count()]);
  const page = found.slice(0, limit);
  const last = page.at(-1);
  return {
    users: page.map(toUserMessage),
    nextPageToken: last !== undefined && found.length > limit ? encodePageToken(list, Buffer.from(last.name)) : '',
    totalCount: BigInt(totalCount),
  };
}

async function setPassword(
  { accounts }: AccountServiceDeps,
  { username, password, oldPassword }: SetPasswordRequest,
  { values }: HandlerContext,
): Promise<void> {
  const caller = values.get(principalKey);
  const name = ownerOf(caller, username);
  refuseWeak(password);
  // A stolen token must not be enough to take over its account, even an admin's.
  const isOwnByToken = name === caller.name && caller.session !== undefined;
  if (isOwnByToken || !caller.operations.has('admin')) {
    if (oldPassword === '') {
      throw new CairnError('unauthenticated', 'the old password is required to set a new one');
    }
    await accounts.checkPassword(name, oldPassword, values.get(callerKey).address);
  }
  await accounts.accountStore.setPassword(name, await accounts.hasher.hash(password));
}

async function createToken(
  { accounts, clock }: AccountServiceDeps,
  { username, label, expiresIn }: Pick<CreateTokenRequest, 'username' | 'label' | 'expiresIn'>,
  caller: Principal,
  rights: Pick<TokenRequest, 'operations' | 'grants'>,
) {
  const request = { name: ownerOf(caller, username), label, seconds: Number(expiresIn), ...rights };
  const { text, token } = await (caller.issuerStamp ? exchangeToken : mintToken)(accounts, clock, caller, request);
  return { accessToken: text, token: toTokenMessage(token) };
}

async function listTokens(
  { accounts: { accountStore } }: AccountServiceDeps,
  request: ListTokensRequest,
  caller: Principal,
) {
  const name = ownerOf(caller, request.username);
  const list = `${AccountService.typeName}/ListTokens/${name}`;
  const after = request.pageToken === '' ? '' : Buffer.from(decodePageToken(list, request.pageToken)).toString();
  const limit = shortPageCount(request.pageSize);
  if (caller.isLimited) {
    const own = caller.session && (await accountStore.token(name, caller.session.id));
    return { tokens: own ? [toTokenMessage(own)] : [], totalCount: own ? 1n : 0n };
  }
  const [rest, count] = await Promise.all([
    accountStore.tokens(name, { after, limit: limit + 1 }),
    accountStore.countTokens(name),
  ]);
  const page = rest.slice(0, limit);
  const last = page.at(-1);
  return {
    tokens: page.map(toTokenMessage),
    nextPageToken: last !== undefined && rest.length > limit ? encodePageToken(list, Buffer.from(last.id)) : '',
    totalCount: BigInt(count),
  };
}
