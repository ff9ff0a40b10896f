// Reads the credentials and certificates for etcd that the configuration names.

import { unescape as percentDecode } from 'node:querystring';
import { createSecureContext } from 'node:tls';
import { CairnError } from '../../base/errors.js';
import type { EtcdAccess } from '../../meta/etcd/etcd-client.js';
import type { ServerConfig } from './config.js';
import { loadAuthorities } from './load-certificates.js';
import { readPasswordFile, readPem } from './read-pem.js';

export type EtcdAccessConfig = Pick<
  ServerConfig,
  'etcd' | 'etcdUser' | 'etcdPasswordFile' | 'etcdCa' | 'etcdCert' | 'etcdKey'
>;

/** Throws `invalid_argument` if the settings are incomplete, or a certificate or key is unusable. */
export function etcdAccess(config: EtcdAccessConfig): EtcdAccess {
  return { user: userOf(config), secureContext: secureContextOf(config) };
}

function userOf({ etcd, etcdUser: name, etcdPasswordFile: file }: EtcdAccessConfig): EtcdAccess['user'] {
  if (name !== undefined && file !== undefined) return { name, readPassword: () => readPasswordFile(file) };
  if (name !== undefined || file !== undefined) {
    throw new CairnError('invalid_argument', 'a login to etcd needs both --etcd-user and --etcd-password-file');
  }
  const url = etcd.flatMap((text) => (URL.canParse(text) ? new URL(text) : [])).find(({ username }) => username !== '');
  return url && { name: percentDecode(url.username), readPassword: () => percentDecode(url.password) };
}

function secureContextOf({ etcd, etcdCa, etcdCert, etcdKey }: EtcdAccessConfig): EtcdAccess['secureContext'] {
  if ((etcdCert === undefined) !== (etcdKey === undefined)) {
    throw new CairnError('invalid_argument', 'a client certificate for etcd needs both --etcd-cert and --etcd-key');
  }
  if (etcdCa === undefined && etcdCert === undefined) return undefined;
  if (!etcd.every((url) => /^https:/i.test(url))) {
    throw new CairnError('invalid_argument', '--etcd-ca and --etcd-cert need https:// endpoints in --etcd');
  }
  const ca = etcdCa === undefined ? undefined : loadAuthorities(etcdCa);
  const [cert, key] = [etcdCert, etcdKey].map((path) => path && readPem(path));
  try {
    return createSecureContext({ ca, cert, key });
  } catch (cause) {
    throw new CairnError('invalid_argument', '--etcd-cert and --etcd-key must be a PEM certificate and its key', {
      cause,
    });
  }
}
