// The login session and its API clients. Like `cairn login`, logging in creates an expiring token. All tabs share it.

import { covers } from '../../base/names/namespace.js';
import { type BlobClient, CairnError, connect, type ErrorCode, FileClient } from '../../client/browser.js';
import { Cell, useCell } from './cell.js';
import { ownLoginHeaders } from './own-login.js';
import { remembered } from './remembered.js';

export interface Session {
  readonly blobs: BlobClient;
  readonly files: FileClient;
  /** Undefined if the server has no accounts. */
  readonly account: string | undefined;
  /** Undefined if the server has no accounts. */
  readonly token: string | undefined;
  /** Without a name, whether the operation is allowed on the whole store. A folder's name ends with a slash. */
  may(operation: 'read' | 'write' | 'delete' | 'admin', name?: string): boolean;
  /** The namespaces of the account's grants. */
  readonly namespaces: readonly string[];
}

export type SessionState =
  | { readonly kind: 'opening' }
  /** A login is required. `hasEnded` is true if a previous login expired or was revoked. */
  | { readonly kind: 'closed'; readonly hasEnded: boolean }
  | { readonly kind: 'failed'; readonly error: CairnError }
  | { readonly kind: 'open'; readonly session: Session };

interface Login {
  readonly token: string;
  /** The token's id, used to revoke it. */
  readonly id: string;
}

const loginSeconds = 12 * 3600;
const savedLogin = remembered<Login>('login');

/** The server's base URL, including any path prefix of a proxy. */
export const serverUrl: string = new URL('./', location.href).href;

export const sessionState: Cell<SessionState> = new Cell<SessionState>({ kind: 'opening' });

/** Only for components that are rendered while the session is open. */
export function useSession(): Session {
  const state = useCell(sessionState);
  if (state.kind !== 'open') throw new Error('no open session');
  return state.session;
}

export async function openSession(): Promise<void> {
  const login = savedLogin.read();
  const options = { token: login?.token, headers: ownLoginHeaders };
  try {
    const { account, operations, grants = [] } = await findSelf(login?.token);
    const blobs = connect(serverUrl, options);
    const files = new FileClient({ addresses: [serverUrl], ...options });
    const session: Session = {
      blobs,
      files,
      account: account?.name || undefined,
      token: login?.token,
      namespaces: grants.map(({ namespace }) => namespace),
      may: (operation, name) =>
        operations.includes(operation) ||
        grants.some(
          (grant) => name !== undefined && grant.operations.includes(operation) && covers(grant.namespace, name),
        ),
    };
    sessionState.value = { kind: 'open', session };
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    if (error.code === 'unauthenticated') closeSession();
    else sessionState.value = { kind: 'failed', error };
  }
}

/** Ignores Basic credentials that the browser has cached, because logging out cannot clear them. */
async function findSelf(token: string | undefined) {
  const client = connect(serverUrl, { token, headers: { ...ownLoginHeaders, 'cairn-ignore-basic': '1' } });
  return (await client.accounts()).self();
}

/** Call when the server rejects the session's credentials. */
export function endSession(): void {
  const { value: state } = sessionState;
  // Several requests may fail with the same credentials.
  if (state.kind === 'closed') return;
  const login = savedLogin.read();
  // Another tab may have logged in since.
  if (state.kind === 'open' && login !== undefined && login.token !== state.session.token) void openSession();
  else closeSession();
}

function closeSession(): void {
  const { value: state } = sessionState;
  // Another tab may have removed the saved login already.
  const hasEnded = savedLogin.read() !== undefined || (state.kind === 'open' && state.session.token !== undefined);
  savedLogin.write(undefined);
  sessionState.value = { kind: 'closed', hasEnded };
}

/** Fails with `unauthenticated` if the user name or password is wrong. */
export async function logIn(user: string, password: string): Promise<void> {
  const client = connect(serverUrl, { user, password, headers: ownLoginHeaders });
  try {
    const made = await (await client.accounts()).createToken({ label: 'browser', seconds: loginSeconds });
    savedLogin.write({ token: made.token, id: made.id });
  } finally {
    client.close();
  }
  await openSession();
}

export async function logOut({ blobs }: Session): Promise<void> {
  const login = savedLogin.read();
  savedLogin.write(undefined);
  sessionState.value = { kind: 'closed', hasEnded: false };
  // Best effort: the token is already removed locally, and it expires anyway.
  if (login !== undefined) await (await blobs.accounts()).revokeToken(undefined, login.id).catch(() => {});
}

const codes: Readonly<Record<number, ErrorCode>> = {
  400: 'invalid_argument',
  401: 'unauthenticated',
  403: 'permission_denied',
  404: 'not_found',
};

/** Sends an authenticated request to an endpoint that the API clients do not cover. */
export async function fetchFromServer(
  { token }: Pick<Session, 'token'>,
  path: string,
  request: RequestInit,
): Promise<Response> {
  const headers = { ...ownLoginHeaders, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
  const response = await fetch(path, { headers, ...request }).catch((cause: unknown) => {
    throw new CairnError('unavailable', 'the server cannot be reached', { cause });
  });
  if (response.ok) return response;
  // The response to HEAD has no body that would state the cause.
  const failed = request.method === 'HEAD' ? await fetch(path, { headers }).catch(() => response) : response;
  const body: { message?: string } | undefined = await (failed.ok
    ? failed.body?.cancel()
    : failed.json().catch(() => {}));
  const message = body?.message ?? `${path}: ${response.status} ${response.statusText}`;
  throw new CairnError(codes[response.status] ?? 'unavailable', message);
}

export async function readText(session: Session, path: string, signal: AbortSignal): Promise<string> {
  return (await fetchFromServer(session, path, { signal })).text();
}
