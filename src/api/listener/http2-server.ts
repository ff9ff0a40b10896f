// The interface between the listener and an HTTP/2 implementation, and its adapter for Cairn's own.

import type { Socket } from 'node:net';
import { Session, type SessionDeps } from '../../lib/http2/session.js';

export type Http2ServerDeps = SessionDeps;

export interface Http2Server {
  serve(socket: Socket): void;
  /** Sends GOAWAY, and closes each connection after its last stream. */
  drain(): void;
}

export function ownHttp2(deps: Http2ServerDeps): Http2Server {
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
