// Adaptive HTTP/2 stream receive windows. They start small, so that many unread responses use little memory. They widen
// after sustained reading while few streams are open, so that their sum stays within the session window. Node can only
// set the windows of all streams together.

import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';
import { limits } from '../../base/limits.js';

type Session = Pick<ClientHttp2Session, 'destroyed' | 'pendingSettingsAck' | 'settings'>;
type Stream = Pick<ClientHttp2Stream, 'once'>;

const wideStreamsMax = Math.floor(limits.clientSessionWindowBytes / limits.clientStreamWindowBytes);

export class ReceiveWindows {
  readonly #session: Session;
  #openCount = 0;
  #readCount = 0;
  #isWide = false;

  constructor(session: Session) {
    this.#session = session;
  }

  opened(stream: Stream): void {
    this.#openCount++;
    stream.once('close', () => {
      this.#openCount--;
    });
    if (this.#isWide && this.#openCount > wideStreamsMax) this.#set(false);
  }

  /** Records one read of at most 16 KiB, the size that Node delivers. */
  read(): void {
    this.#readCount++;
    const isEarned = this.#readCount >= limits.clientWindowGrowthReadsCount;
    if (isEarned && !this.#isWide && this.#openCount <= wideStreamsMax) this.#set(true);
  }

  #set(isWide: boolean): void {
    if (this.#session.destroyed || this.#session.pendingSettingsAck) return;
    this.#isWide = isWide;
    this.#readCount = 0;
    this.#session.settings({
      initialWindowSize: isWide ? limits.clientStreamWindowBytes : limits.clientFirstStreamWindowBytes,
    });
  }
}
