// A service worker for servers with accounts: it adds the page's token to requests that the browser makes for the page by itself. All
// others it leaves alone: for a tree that is opened by its address, the browser asks for a password.
// It keeps nothing, and so must import nothing: its file is loaded as it is.

interface PageClient {
  postMessage(message: unknown, ports: readonly MessagePort[]): void;
}

interface WorkerScope {
  readonly clients: {
    get(id: string): Promise<PageClient | undefined>;
    claim(): Promise<void>;
  };
  skipWaiting(): Promise<void>;
  addEventListener<Name extends keyof Events>(name: Name, listener: (event: Events[Name]) => void): void;
}

interface WaitingEvent {
  waitUntil(work: Promise<void>): void;
}

interface RequestEvent {
  readonly request: Request;
  readonly clientId: string;
  respondWith(answer: Promise<Response>): void;
}

interface Events {
  readonly install: WaitingEvent;
  readonly activate: WaitingEvent;
  readonly fetch: RequestEvent;
}

const scope = globalThis as unknown as WorkerScope;

scope.addEventListener('install', (event) => event.waitUntil(scope.skipWaiting()));
scope.addEventListener('activate', (event) => event.waitUntil(scope.clients.claim()));
scope.addEventListener('fetch', (event) => {
  // The page marks its addresses.
  if (new URL(event.request.url).searchParams.has('lend')) event.respondWith(answer(event));
});

async function answer({ request, clientId }: RequestEvent): Promise<Response> {
  const page = await scope.clients.get(clientId);
  const token = page && (await tokenOf(page));
  const headers = new Headers(request.headers);
  // As in own-login.ts.
  headers.set('x-requested-with', 'cairn');
  if (token !== undefined) headers.set('authorization', `Bearer ${token}`);
  return fetch(request.url, { headers, signal: request.signal });
}

function tokenOf(page: PageClient): Promise<string | undefined> {
  const { port1, port2 } = new MessageChannel();
  return new Promise((resolve) => {
    port1.onmessage = ({ data }: MessageEvent<string | undefined>) => resolve(data);
    page.postMessage('token', [port2]);
  });
}
