// Turns connection errors into messages that suggest a fix.

import { CairnError, isError } from '../../base/errors.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import { type Address, hostAndProxyOf } from './address.js';

interface Reason {
  readonly describe: (address: Address) => string;
  /** True if a retry would fail for the same reason. */
  readonly isPermanent: boolean;
}

const refused: Reason = {
  describe: ({ origin }) => `connection to ${origin} refused: is the server running, and is this its address?`,
  isPermanent: false,
};
const unknownName: Reason = {
  describe: ({ host }) => `cannot resolve ${host}: is the address correct?`,
  isPermanent: false,
};
const unreachable: Reason = { describe: ({ host }) => `${host} is unreachable`, isPermanent: false };
const plain: Reason = { describe: ({ host }) => `${host} does not use TLS: try http://${host}`, isPermanent: true };
const unknownAuthority: Reason = {
  describe: ({ host }) =>
    `the certificate of ${host} is signed by an unknown CA: pass the CA bundle with --ca, $CAIRN_CA or \`ca\``,
  isPermanent: true,
};
const expired: Reason = { describe: ({ host }) => `the certificate of ${host} has expired`, isPermanent: true };
const otherName: Reason = {
  describe: ({ host }) => `the certificate of ${host} does not match its host name: is the address correct?`,
  isPermanent: true,
};
const wantsCertificate: Reason = {
  describe: ({ host }) => `${host} requires a client certificate: pass one with --cert and --key`,
  isPermanent: true,
};
const tlsAdvice = '; if it requires TLS, try https://';
const certificateAdvice = '; it may refuse the client certificate: check its CA and its expiry';
const ended: Reason = {
  describe({ host, isTls, hasClientCertificate }) {
    const advice = isTls ? (hasClientCertificate ? certificateAdvice : '') : tlsAdvice + host;
    return `${host} closed the connection without a response${advice}`;
  },
  isPermanent: false,
};

/** Keyed by Node's error code. */
const reasons: Readonly<Record<string, Reason>> = {
  ECONNREFUSED: refused,
  ENOTFOUND: unknownName,
  EAI_AGAIN: unknownName,
  ETIMEDOUT: unreachable,
  EHOSTUNREACH: unreachable,
  ENETUNREACH: unreachable,
  ECONNRESET: ended,
  EPIPE: ended,
  HPE_INVALID_CONSTANT: {
    describe: ({ host }) => `${host} does not support HTTP/1.1, which the file API requires`,
    isPermanent: true,
  },
  EPROTO: plain,
  ERR_SSL_WRONG_VERSION_NUMBER: plain,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: plain,
  DEPTH_ZERO_SELF_SIGNED_CERT: unknownAuthority,
  SELF_SIGNED_CERT_IN_CHAIN: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: unknownAuthority,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: unknownAuthority,
  CERT_HAS_EXPIRED: expired,
  ERR_TLS_CERT_ALTNAME_INVALID: otherName,
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: wantsCertificate,
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE: wantsCertificate,
};

/** Returns a `CairnError` cause as is, and explains any other. `cause` is undefined after a close without an error. */
export function connectionFailure(cause: unknown, address: Address): CairnError {
  if (cause instanceof CairnError) return cause;
  // An HTTP/2 stream only reports that it was cancelled. Its cause has the reason.
  if (isError(cause) && isError(cause.cause)) return connectionFailure(cause.cause, address);
  const reason = cause === undefined ? ended : reasonOf(cause);
  // Behind a proxy, the advice for a refused or closed connection would blame the server.
  const advice = address.proxy === undefined || reason?.isPermanent ? reason : undefined;
  const text = isError(cause) ? cause.message : String(cause ?? 'the connection was closed');
  const host = hostAndProxyOf(address);
  const message = advice?.describe({ ...address, host }) ?? `${host}: ${text}`;
  return new CairnError('unavailable', message, { cause });
}

/** For a server that has already accepted much of an upload, so that a closed connection says nothing about TLS. */
export function uploadFailure(failure: CairnError): CairnError {
  const at = Math.max(...[tlsAdvice, certificateAdvice].map((advice) => failure.message.indexOf(advice)));
  if (at < 0) return failure;
  const message = `the upload was interrupted: ${failure.message.slice(0, at)}; try again`;
  return new CairnError(failure.code, message, { cause: failure.cause });
}

/** The connection, with its TLS handshake, was not ready in time. */
export class ConnectTimeout extends CairnError {
  constructor(host: string) {
    super('timeout', `${host} is not responding`);
  }
}

/** True if no server can have received the call. */
export function wasNeverSent(failure: CairnError): boolean {
  return failure instanceof ConnectTimeout || failedToConnect(failure);
}

/** True if retrying is pointless, because the address or a certificate is wrong. */
export function isPermanent(failure: CairnError): boolean {
  return reasonOf(failure.cause)?.isPermanent === true;
}

export function hasUnknownAuthority(failure: Error): boolean {
  return reasonOf(failure.cause) === unknownAuthority;
}

/** The same failures between servers, which have other flags than a client. */
const peerProblems = new Map<Reason | undefined, { readonly cause: string; readonly remedy: string }>([
  [
    unknownAuthority,
    { cause: 'has a certificate from an unknown CA', remedy: 'give every server that CA with --peer-tls-ca' },
  ],
  [
    otherName,
    {
      cause: 'has a certificate that lacks this host',
      remedy: 'add the host to its subjectAltName, or give that server an --advertise that the certificate has',
    },
  ],
  [expired, { cause: 'has an expired certificate', remedy: 'replace the files of its --tls-cert and --tls-key' }],
  [
    wantsCertificate,
    {
      cause: 'requires a client certificate',
      remedy: 'give every server --peer-tls-cert, --peer-tls-key and --peer-tls-ca',
    },
  ],
]);

/** Undefined unless a certificate has caused the failure. The cause is a clause about the other server. */
export function peerCertificateProblem(
  failure: unknown,
): { readonly cause: string; readonly remedy: string } | undefined {
  return isError(failure) ? (peerProblems.get(reasonOf(failure)) ?? peerCertificateProblem(failure.cause)) : undefined;
}

/** Omits the query and the token of a link, which may be secrets. */
export function redirection({ host }: Address, location: string): string {
  return `${host} redirects to ${location.replace(/(\?|\/links\/).*/, '')}: use the server's final address`;
}

/** Describes a response that came from a proxy or another program instead of Cairn. */
export function foreignResponse(status: number, address: Address, location?: unknown): string {
  const { host, proxy } = address;
  if (status >= 300 && status < 400 && typeof location === 'string') return redirection(address, location);
  if (proxy !== undefined)
    return `${hostAndProxyOf(address)} returned HTTP ${status}, which is not from a Cairn server`;
  if (status === 413) return `a proxy at ${host} rejected the request body as too large (HTTP 413): raise its limit`;
  if (status >= 500) return `${host} returned HTTP ${status}, probably from a proxy that cannot reach the server`;
  return `${host} responded, but is not a Cairn server (HTTP ${status}): is the address correct?`;
}

function reasonOf(cause: unknown): Reason | undefined {
  const code = isError(cause) && 'code' in cause ? String(cause.code) : '';
  return Object.hasOwn(reasons, code) ? reasons[code] : undefined;
}
