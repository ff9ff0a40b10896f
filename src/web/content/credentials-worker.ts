// A service worker for servers with accounts. It adds the web UI's token to the requests that the UI has marked, such
// as those of media elements. Other requests pass through: for a tree opened by its URL, the browser prompts for a
// password. The worker is stateless. It is loaded as a classic script, so it must not import anything.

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
  respondWith(response: Promise<Response>): void;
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
  // `useContentUrl` adds this parameter.
  if (new URL(event.request.url).searchParams.has('lend')) event.respondWith(fetchWithToken(event));
});

async function fetchWithToken({ request, clientId }: RequestEvent): Promise<Response> {
  const page = await scope.clients.get(clientId);
  const token = page && (await tokenOf(page));
  const headers = new Headers(request.headers);
  // Must match own-login.ts.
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
