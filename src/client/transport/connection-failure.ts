// What went wrong on the way to a server, in a sentence that says what to try.

import { CairnError } from '../../base/errors.js';
import type { Address } from './address.js';

interface Reason {
  readonly words: (address: Address) => string;
  /** Whether the next attempt will fail for the same reason. */
  readonly stays: boolean;
}

const refused: Reason = {
  words: ({ origin }) => `nobody listens at ${origin}: is the server running, and is this its address?`,
  stays: false,
};
const unknownName: Reason = {
  words: ({ host }) => `no machine is known as ${host}: is the address right?`,
  stays: false,
};
const unreachable: Reason = { words: ({ host }) => `${host} cannot be reached from here`, stays: false };
const plain: Reason = { words: ({ host }) => `${host} does not speak TLS: try http://${host}`, stays: true };
const unknownAuthority: Reason = {
  words: ({ host }) =>
    `the certificate of ${host} is by an authority unknown here: name it with --ca, $CAIRN_CA or \`ca\``,
  stays: true,
};
const wantsCertificate: Reason = {
  words: ({ host }) => `${host} wants a certificate of its clients: present one with --cert and --key`,
  stays: true,
};
const ended: Reason = {
  words: ({ host, isTls }) =>
    `${host} ended the connection without an answer${isTls ? '' : `; if it wants TLS, try https://${host}`}`,
  stays: false,
};

/** By the code of Node's error. */
const reasons: Readonly<Record<string, Reason>> = {
  ECONNREFUSED: refused,
  ENOTFOUND: unknownName,
  EAI_AGAIN: unknownName,
  ETIMEDOUT: unreachable,
  EHOSTUNREACH: unreachable,
  ENETUNREACH: unreachable,
  ECONNRESET: ended,
  EPIPE: ended,
  HPE_INVALID_CONSTANT: { words: ({ host }) => `${host} does not speak HTTP/1.1, which files need`, stays: true },
  EPROTO: plain,
  ERR_SSL_WRONG_VERSION_NUMBER: plain,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: plain,
  DEPTH_ZERO_SELF_SIGNED_CERT: unknownAuthority,
  SELF_SIGNED_CERT_IN_CHAIN: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: unknownAuthority,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: unknownAuthority,
  CERT_HAS_EXPIRED: { words: ({ host }) => `the certificate of ${host} has expired`, stays: true },
  ERR_TLS_CERT_ALTNAME_INVALID: {
    words: ({ host }) => `the certificate of ${host} is for other names: is the address right?`,
    stays: true,
  },
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: wantsCertificate,
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE: wantsCertificate,
};

/** `unavailable` with the reason, or the error of ours that ended the connection. `cause` is undefined if there was no error. */
export function connectionFailure(cause: unknown, address: Address): CairnError {
  if (cause instanceof CairnError) return cause;
  // An HTTP/2 stream only says that it was cancelled; its cause says why.
  if (cause instanceof Error && cause.cause instanceof Error) return connectionFailure(cause.cause, address);
  const reason = cause === undefined ? ended : reasonOf(cause);
  const words = reason?.words(address) ?? `${address.host}: ${cause instanceof Error ? cause.message : String(cause)}`;
  return new CairnError('unavailable', words, { cause });
}

/** Whether trying again is of no use, because the address or a certificate is wrong. */
export function isLasting(failure: CairnError): boolean {
  return reasonOf(failure.cause)?.stays === true;
}

/** Describes an answer that does not come from Cairn, but from another program at the address or a proxy before the server. */
export function foreignResponse(status: number, { host }: Address): string {
  if (status === 413) return `a proxy at ${host} takes no body so large (HTTP 413): raise its limit`;
  if (status >= 500) return `${host} answers HTTP ${status}, as a proxy does that cannot reach its server`;
  return `${host} answers, but not as Cairn does (HTTP ${status}): is this its address?`;
}

function reasonOf(cause: unknown): Reason | undefined {
  const code = cause instanceof Error && 'code' in cause ? String(cause.code) : '';
  return Object.hasOwn(reasons, code) ? reasons[code] : undefined;
}
