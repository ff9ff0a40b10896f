// Reads settings and credentials from the standard AWS sources: environment variables, and the profiles in
// `~/.aws/credentials` and `~/.aws/config`, which the AWS SDK parses.

import { join } from 'node:path';
import { externalDataInterceptor, parseKnownFiles } from '@smithy/core/config';
import { CairnError } from '../../../base/errors.js';

/** The process's environment. The SDK's providers for roles read their own variables from `process.env`. */
export interface Surroundings {
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly homeDirectory: string;
  /** `undefined` where there is no such file. `isDefault` says that no variable has named it. */
  readonly readTextFile: (path: string, isDefault?: boolean) => Promise<string | undefined>;
}

type Section = Readonly<Record<string, string | undefined>>;

export interface AwsSettings {
  /** Empty variables count as unset and are omitted. */
  readonly variables: Section;
  /** The profile's settings, by lower-case name. */
  readonly profile: Section;
  /** The `services` section that the profile names, with keys such as `s3.endpoint_url`. */
  readonly services: Section;
}

export interface LoadedSettings extends AwsSettings {
  /** The profile's name and files, as options for the SDK. */
  readonly source: { readonly profile: string; readonly filepath: string; readonly configFilepath: string };
}

/** Rereads the files. Fails with `invalid_argument` if the profile in `AWS_PROFILE` or its `services` do not exist. */
export async function readAwsSettings(surroundings: Surroundings): Promise<LoadedSettings> {
  const { homeDirectory, readTextFile } = surroundings;
  const variables = Object.fromEntries(Object.entries(surroundings.variables).filter(([, value]) => value !== ''));
  const name = variables.AWS_PROFILE ?? 'default';
  let hasProfile = false;
  const load = async (named: string | undefined, otherwise: string) => {
    const given = named ?? otherwise;
    const path = given.startsWith('~/') ? join(homeDirectory, given.slice(2)) : given;
    const text = normalize((await readTextFile(path, named === undefined)) ?? '');
    // The SDK omits empty sections.
    hasProfile ||= text.split(/\s*\n/).some((line) => line === `[${name}]` || line === `[profile ${name}]`);
    // By itself, the SDK would cache the file forever, decode only UTF-8, and treat an unreadable file as empty.
    externalDataInterceptor.interceptFile(path, text);
    return path;
  };
  const source = {
    profile: name,
    configFilepath: await load(variables.AWS_CONFIG_FILE, '~/.aws/config'),
    filepath: await load(variables.AWS_SHARED_CREDENTIALS_FILE, '~/.aws/credentials'),
  };
  const sections = await parseKnownFiles(source);
  if (variables.AWS_PROFILE !== undefined && !hasProfile && sections[name] === undefined) {
    throw new CairnError('invalid_argument', `the profile ${JSON.stringify(name)} in AWS_PROFILE does not exist`);
  }
  const profile = sections[name] ?? {};
  const services = profile.services === undefined ? {} : sections[`services.${profile.services}`];
  if (services === undefined) {
    throw new CairnError('invalid_argument', `${source.configFilepath} has no [services ${profile.services}] section`);
  }
  return { variables, profile, services, source };
}

/** Accepts what the AWS CLI does and the SDK does not: keys in upper case, and extra spaces in section names. */
function normalize(file: string): string {
  return file
    .replace(/^\w+(?=[ \t]*=)/gm, (key) => key.toLowerCase())
    .replace(/^\[(.*?)\]/gm, (_, name: string) => `[${name.trim().replace(/\s+/g, ' ')}]`);
}

/** A setting such as `ca_bundle`, from its variable (`AWS_CA_BUNDLE`) or else from the profile. */
export function settingOf({ variables, profile }: AwsSettings, name: string): string | undefined {
  return variables[`AWS_${name.toUpperCase()}`] ?? profile[name];
}

export function isEnabled(settings: AwsSettings, name: string): boolean {
  return settingOf(settings, name)?.toLowerCase() === 'true';
}

/** Undefined if the service is Amazon's own. */
export function configuredEndpoint(settings: AwsSettings, service: 's3' | 'sts'): string | undefined {
  const { variables, profile, services } = settings;
  if (isEnabled(settings, 'ignore_configured_endpoint_urls')) return undefined;
  return (
    variables[`AWS_ENDPOINT_URL_${service.toUpperCase()}`] ??
    variables.AWS_ENDPOINT_URL ??
    services[`${service}.endpoint_url`] ??
    profile.endpoint_url
  );
}
