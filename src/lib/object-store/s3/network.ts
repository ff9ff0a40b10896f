// Reads an endpoint's HTTP proxy and certificate authorities from the AWS settings.

import { createSecureContext } from 'node:tls';
import { CairnError } from '../../../base/errors.js';
import { requireCertificate } from '../../../base/network/require-certificate.js';
import { findProxy, type Network } from '../../../base/node/network.js';
import { type AwsSettings, type Surroundings, settingOf } from './aws-settings.js';

export interface S3Network extends Network {
  /** The certificates of `secureContext` as PEM, for other threads. */
  readonly caBundle?: string | undefined;
}

/** Fails with `invalid_argument` if the CA bundle is missing or has no certificate. */
export async function readNetwork(
  settings: AwsSettings,
  { readTextFile }: Pick<Surroundings, 'readTextFile'>,
): Promise<S3Network> {
  const path = settingOf(settings, 'ca_bundle');
  const ca = path === undefined ? undefined : await readTextFile(path);
  if (path !== undefined) {
    if (ca === undefined) throw new CairnError('invalid_argument', `the AWS CA bundle ${path} is missing`);
    requireCertificate(ca, `the AWS CA bundle ${path}`);
  }
  return networkOf(ca, (origin) => findProxy(origin, settings.variables));
}

export function networkOf(ca: string | undefined, proxyFor: Network['proxyFor']): S3Network {
  return { caBundle: ca, secureContext: ca === undefined ? undefined : createSecureContext({ ca }), proxyFor };
}
