// Whom the page calls the server as, and the clients for it. A login is a token that the server has made for this browser, as
// `cairn login` has one: all tabs can use it, and it ends by itself.

import { type BlobClient, CairnError, connect, type ErrorCode, FileClient } from '../../client/browser.js';
import { Cell, useCell } from './cell.js';
import { ownLoginHeaders } from './own-login.js';
import { remembered } from './remembered.js';

export interface Session {
  readonly blobs: BlobClient;
  readonly files: FileClient;
  /** Undefined where there are no accounts. */
  readonly account: string | undefined;
  /** Undefined where there are no accounts. */
  readonly token: string | undefined;
  may(operation: 'write' | 'delete' | 'admin'): boolean;
}

export type SessionState =
  | { readonly kind: 'opening' }
  /** Somebody has to log in. `hasEnded`: there was a login. */
  | { readonly kind: 'closed'; readonly hasEnded: boolean }
  | { readonly kind: 'failed'; readonly error: CairnError }
  | { readonly kind: 'open'; readonly session: Session };

interface Login {
  readonly token: string;
  /** By which it is revoked. */
  readonly id: string;
}

const loginSeconds = 12 * 3600;
const savedLogin = remembered<Login>('login');

/** The server's address: a proxy may have it below a path. */
export const serverUrl: string = new URL('./', location.href).href;

export const sessionState: Cell<SessionState> = new Cell<SessionState>({ kind: 'opening' });

/** Only for components that are shown to those who are in. */
export function useSession(): Session {
  const state = useCell(sessionState);
  if (state.kind !== 'open') throw new Error('nobody is in');
  return state.session;
}

export async function openSession(): Promise<void> {
  const login = savedLogin.read();
  const options = { token: login?.token, headers: ownLoginHeaders };
  try {
    const { account, operations } = await findSelf(login?.token);
    const blobs = connect(serverUrl, options);
    const files = new FileClient({ addresses: [serverUrl], ...options });
    const session: Session = {
      ...{ blobs, files },
      account: account?.name || undefined,
      token: login?.token,
      may: (operation) => operations.includes(operation),
    };
    sessionState.value = { kind: 'open', session };
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    if (error.code === 'unauthenticated') closeSession();
    else sessionState.value = { kind: 'failed', error };
  }
}

/** A password that the browser has cached does not count, because logging out could not end it. */
async function findSelf(token: string | undefined) {
  const client = connect(serverUrl, { token, headers: { ...ownLoginHeaders, 'cairn-ignore-basic': '1' } });
  return (await client.accounts()).self();
}

/** To be called when the server does not know the caller any more. */
export function endSession(): void {
  const { value: state } = sessionState;
  const login = savedLogin.read();
  // In another tab somebody may have logged in since.
  if (state.kind === 'open' && login !== undefined && login.token !== state.session.token) void openSession();
  else closeSession();
}

function closeSession(): void {
  const hasEnded = savedLogin.read() !== undefined;
  savedLogin.write(undefined);
  sessionState.value = { kind: 'closed', hasEnded };
}

/** Fails with `unauthenticated` if name and password do not belong together. */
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
  // It is forgotten here in any case, and ends by itself.
  if (login !== undefined) await (await blobs.accounts()).revokeToken(undefined, login.id).catch(() => {});
}

const codes: Readonly<Record<number, ErrorCode>> = {
  401: 'unauthenticated',
  403: 'permission_denied',
  404: 'not_found',
};

/** What the server answers where the clients have no call for it. */
export async function askServer({ token }: Session, path: string, request: RequestInit): Promise<Response> {
  const headers = { ...ownLoginHeaders, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
  const answer = await fetch(path, { headers, ...request }).catch((cause: unknown) => {
    throw new CairnError('unavailable', 'the server cannot be reached', { cause });
  });
  if (answer.ok) return answer;
  throw new CairnError(codes[answer.status] ?? 'unavailable', `${path}: ${answer.status} ${answer.statusText}`);
}

export async function readText(session: Session, path: string, signal: AbortSignal): Promise<string> {
  return (await askServer(session, path, { signal })).text();
}
