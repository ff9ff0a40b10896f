// Addresses of content for what the browser fetches by itself: films, and what is saved. Where there are accounts, such requests have
// no credentials. For films a worker adds them; pages that came over plain HTTP from another machine have none. What is saved is the
// answer to a form that has the token.

import { Cell, useCell } from '../state/cell.js';
import { askServer, type Session, serverUrl, sessionState, useSession } from '../state/session.js';
import type { Content } from './content.js';

const workers = navigator.serviceWorker as ServiceWorkerContainer | undefined;
/** Whether the worker is there. */
const hasWorker: Cell<boolean> = new Cell(workers?.controller != null);

/** To be called once. The worker asks this page for its token whenever it needs one. */
export function lendCredentials(): void {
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
    // Without the worker everything works but films, which are then read as a whole.
    workers?.register(new URL('ui/credentials-worker.js', serverUrl), { scope: serverUrl }).catch(() => {});
  });
}

/** An address that the browser can fetch ranges of; undefined where it would have no credentials. */
export function useContentUrl({ path }: Content): string | undefined {
  const isLent = useCell(hasWorker);
  const { token } = useSession();
  if (token === undefined) return path;
  return isLent ? `${path}${path.includes('?') ? '&' : '?'}lend` : undefined;
}

/** The frame that forms are sent to: their answers are saved, and nobody sees it. */
export const savingFrame = 'saving';

/** Has the browser save content as it comes, under the last part of its name. */
export async function saveContent(session: Session, { path, name }: Content): Promise<void> {
  // The browser would save an error, too.
  await askServer(session, path, { method: 'HEAD' });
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
