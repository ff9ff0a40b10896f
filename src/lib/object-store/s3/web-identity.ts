// Exchanges a web identity token, such as a Kubernetes service account token, for credentials through the STS call
// AssumeRoleWithWebIdentity. Some S3-compatible stores support it too.

import { parseTime } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { AccessKeys } from './access-keys.js';
import { type AttemptDeps, FailedAttempt, withRetries } from './attempts.js';
import { exchange, openAgent } from './exchange.js';
import { refusalError, refusalIn } from './refusal.js';
import { parseXml, textOf, type XmlElement } from './xml.js';

export interface WebIdentity {
  /** The STS endpoint. */
  readonly origin: URL;
  readonly roleArn: string;
  readonly sessionName: string;
  readonly token: string;
}

export async function assumeRole(
  { origin, roleArn, sessionName, token }: WebIdentity,
  deps: AttemptDeps,
): Promise<AccessKeys> {
  const agent = openAgent(origin, 1);
  const form = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleArn: roleArn,
    RoleSessionName: sessionName,
    WebIdentityToken: token,
  });
  const body = Buffer.from(form.toString());
  const headers = {
    'content-type': 'application/x-www-form-urlencoded',
    'content-length': String(body.length),
    accept: 'application/xml',
  };
  const { signal } = new AbortController();
  try {
    return await withRetries(deps, signal, async (idleTimeoutMilliseconds) => {
      const response = await exchange({
        ...{ agent, origin, method: 'POST', path: '/', headers, body: [body] },
        ...{ responseBytesMax: limits.objectResponseBytesMax, idleTimeoutMilliseconds, signal },
      });
      const refusal = refusalIn(response, false);
      if (refusal !== undefined) throw refusalError(refusal, response);
      return readKeys(parseXml(new TextDecoder().decode(response.body)));
    });
  } catch (cause) {
    const { message } = cause as Error;
    const code = cause instanceof FailedAttempt ? 'unavailable' : 'storage';
    throw new CairnError(code, `cannot get credentials from ${origin.origin} for ${roleArn}: ${message}`, { cause });
  } finally {
    agent.destroy();
  }
}

function readKeys(response: XmlElement): AccessKeys {
  const found = find(response, 'Credentials');
  const read = (name: string) => (found && textOf(found, name)?.trim()) || undefined;
  const [accessKeyId, secretAccessKey, sessionToken] = ['AccessKeyId', 'SecretAccessKey', 'SessionToken'].map(read);
  if (accessKeyId === undefined || secretAccessKey === undefined)
    throw new FailedAttempt('the response has no credentials');
  const end = parseTime(read('Expiration') ?? '');
  return { accessKeyId, secretAccessKey, sessionToken, expiresAt: Number.isNaN(end) ? undefined : end };
}

function find(element: XmlElement, name: string): XmlElement | undefined {
  if (element.name === name) return element;
  return element.children.map((child) => find(child, name)).find((found) => found !== undefined);
}
