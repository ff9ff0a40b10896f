// What serves the connections of HTTP/2 that a port has recognized.

import type { Socket } from 'node:net';
import { Session, type SessionDeps } from '../../lib/http2/session.js';

export type Http2EndDeps = SessionDeps;

export interface Http2End {
  serve(socket: Socket): void;
  /** Has peers open no more streams, and ends each connection after its last one. */
  drain(): void;
}

export function ownHttp2(deps: Http2EndDeps): Http2End {
  const sessions = new Set<Session>();
  let isDraining = false;
  return {
    serve(socket) {
      const session = new Session(socket, deps);
      sessions.add(session);
      socket.once('close', () => sessions.delete(session));
      if (isDraining) session.drain();
    },
    drain() {
      isDraining = true;
      for (const session of sessions) session.drain();
    },
  };
}
