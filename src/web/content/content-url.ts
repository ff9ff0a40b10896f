// URLs for content that the browser fetches itself: streamed media and downloads. These requests carry no token, which
// matters on a server with accounts. For media, a service worker adds the token (only in secure contexts). A download
// is the response to a form post that contains the token.

import { Cell, useCell } from '../state/cell.js';
import { fetchFromServer, type Session, serverUrl, sessionState, useSession } from '../state/session.js';
import type { Content } from './content.js';

const workers = navigator.serviceWorker as ServiceWorkerContainer | undefined;
/** True once the service worker controls this page. */
const hasWorker: Cell<boolean> = new Cell(workers?.controller != null);

/** Registers the service worker after login and serves its requests for the token. Call once. */
export function shareTokenWithWorker(): void {
  workers?.addEventListener('controllerchange', () => {
    hasWorker.value = workers.controller !== null;
  });
  workers?.addEventListener('message', ({ ports: [port] }) => {
    const state = sessionState.value;
    port?.postMessage(state.kind === 'open' ? state.session.token : undefined);
  });
  sessionState.onChange(() => {
    const state = sessionState.value;
    if (state.kind !== 'open' || state.session.token === undefined) return;
    // Without the worker, media cannot be streamed and is loaded in full instead.
    workers?.register(new URL('ui/credentials-worker.js', serverUrl), { scope: serverUrl }).catch(() => {});
  });
}

/** Returns a URL for the browser's own range requests, or undefined if they could not be authenticated. */
export function useContentUrl({ path }: Content): string | undefined {
  const isWorkerReady = useCell(hasWorker);
  const { token } = useSession();
  if (token === undefined) return path;
  return isWorkerReady ? `${path}${path.includes('?') ? '&' : '?'}lend` : undefined;
}

/** The name of the hidden frame that download forms target. */
export const savingFrame = 'saving';

/** Starts a streaming browser download, named after the last path segment of the content's name. */
export async function saveContent(session: Session, { path, name }: Pick<Content, 'path' | 'name'>): Promise<void> {
  // Check first, or the browser would save an error response as the file.
  await fetchFromServer(session, path, { method: 'HEAD' });
  const fileName = name.slice(name.lastIndexOf('/') + 1) || name;
  const { token } = session;
  if (token === undefined) {
    const link = document.createElement('a');
    link.href = path;
    link.download = fileName;
    link.click();
    return;
  }
  const form = document.createElement('form');
  Object.assign(form, { method: 'post', action: 'save', target: savingFrame, hidden: true });
  for (const [field, value] of Object.entries({ path: `/${path}`, token, name: fileName })) {
    form.append(Object.assign(document.createElement('input'), { name: field, value }));
  }
  document.body.append(form);
  form.submit();
  form.remove();
}
