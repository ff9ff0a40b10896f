// The health checks of the certificates that a server presents. Established connections outlive a certificate, so without these
// checks a failed renewal would show only when a client or a node connects again.

import type { Clock } from '../../base/clock.js';
import { accessLimits } from '../../base/limits/access.js';
import type { CertificateFiles } from '../config/certificate-files.js';
import type { HealthCheck } from './health-monitor.js';

const certificates = {
  clients: {
    part: 'server',
    codes: { soon: 'certificate_expires', past: 'certificate_expired' },
    name: 'TLS certificate',
    effect: 'clients refuse to connect',
    flags: '--tls-cert and --tls-key',
  },
  peers: {
    part: 'metadata',
    codes: { soon: 'peer_certificate_expires', past: 'peer_certificate_expired' },
    name: 'peer certificate',
    effect: 'this node cannot reconnect to its group',
    flags: '--peer-tls-cert and --peer-tls-key',
  },
} as const;

export function certificateCheck(
  presentedTo: keyof typeof certificates,
  files: Pick<CertificateFiles, 'validity' | 'hasFailed'>,
  clock: Pick<Clock, 'now'>,
): HealthCheck {
  const { part, codes, name, effect, flags } = certificates[presentedTo];
  return {
    part,
    read() {
      const { validity, hasFailed } = files;
      const advice = hasFailed
        ? `repair the files of ${flags}: the server cannot load them, and its log says why`
        : `replace the files of ${flags}: the server reloads them within ten seconds`;
      if (validity.to <= clock.now()) {
        const message = `the ${name} expired on ${validity.toText}, so ${effect}`;
        return [{ code: codes.past, state: 'failing', message, advice }];
      }
      // Renewal tools replace a certificate after two thirds of its life, so a short-lived one is overdue only later.
      const notice = Math.min(accessLimits.certificateExpiryWarningMilliseconds, (validity.to - validity.from) / 4);
      if (validity.to - clock.now() > notice) return [];
      return [{ code: codes.soon, state: 'degraded', message: `the ${name} expires on ${validity.toText}`, advice }];
    },
  };
}
