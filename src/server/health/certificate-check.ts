// The health check of the certificate with which a Raft node talks to its peers. Established connections outlive the
// certificate, so without this check nothing would show until the next restart or partition.

import type { Clock } from '../../base/clock.js';
import { accessLimits } from '../../base/limits/access.js';
import type { CertificateFiles } from '../config/certificate-files.js';
import type { HealthCheck } from './health-monitor.js';

const advice = 'replace the files of --peer-tls-cert and --peer-tls-key: the server reloads them within ten seconds';

export function peerCertificateCheck(
  files: Pick<CertificateFiles, 'validity'>,
  clock: Pick<Clock, 'now'>,
): HealthCheck {
  return {
    part: 'metadata',
    read() {
      const { validity } = files;
      if (validity.to <= clock.now()) {
        const message = `the peer certificate expired on ${validity.toText}, so this node cannot reconnect to its group`;
        return [{ code: 'peer_certificate_expired', state: 'failing', message, advice }];
      }
      // Renewal tools replace a certificate after two thirds of its life, so a short-lived one is overdue only later.
      const notice = Math.min(accessLimits.certificateExpiryWarningMilliseconds, (validity.to - validity.from) / 4);
      if (validity.to - clock.now() > notice) return [];
      const message = `the peer certificate expires on ${validity.toText}`;
      return [{ code: 'peer_certificate_expires', state: 'degraded', message, advice }];
    },
  };
}
