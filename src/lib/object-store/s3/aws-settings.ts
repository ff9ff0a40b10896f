// Reads settings and credentials from the standard AWS sources: environment variables, and the profiles in
// `~/.aws/credentials` and `~/.aws/config`.

import { join } from 'node:path';
import { CairnError } from '../../../base/errors.js';

/** The process's environment. */
export interface Surroundings {
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly homeDirectory: string;
  /** `undefined` where there is no such file. */
  readonly readTextFile: (path: string) => Promise<string | undefined>;
}

export interface AwsSettings {
  /** Empty variables count as unset and are omitted. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly profileName: string;
  /** The profile's settings, by lower-case name. */
  readonly profile: ReadonlyMap<string, string>;
}

/** Fails with `invalid_argument` if the profile in `AWS_PROFILE` does not exist. */
export async function readAwsSettings(surroundings: Surroundings): Promise<AwsSettings> {
  const { homeDirectory, readTextFile } = surroundings;
  const variables = Object.fromEntries(Object.entries(surroundings.variables).filter(([, value]) => value !== ''));
  const read = async (variable: string, name: string) =>
    parseProfiles((await readTextFile(variables[variable] ?? join(homeDirectory, '.aws', name))) ?? '');
  const config = await read('AWS_CONFIG_FILE', 'config');
  const credentials = await read('AWS_SHARED_CREDENTIALS_FILE', 'credentials');
  const profileName = variables.AWS_PROFILE ?? 'default';
  const inConfig =
    config.get(`profile ${profileName}`) ?? (profileName === 'default' ? config.get('default') : undefined);
  const inCredentials = credentials.get(profileName);
  if (variables.AWS_PROFILE !== undefined && inConfig === undefined && inCredentials === undefined) {
    throw new CairnError(
      'invalid_argument',
      `the profile ${JSON.stringify(profileName)} in AWS_PROFILE does not exist`,
    );
  }
  return { variables, profileName, profile: new Map([...(inConfig ?? []), ...(inCredentials ?? [])]) };
}

/** Parses the sections of an INI file. Skips nested (indented) settings. */
function parseProfiles(file: string): Map<string, Map<string, string>> {
  const sections = new Map<string, Map<string, string>>();
  let section = new Map<string, string>();
  for (const line of file.split(/\r?\n/)) {
    const name = /^\[\s*(.*?)\s*\]/.exec(line)?.[1]?.replace(/\s+/g, ' ');
    if (name !== undefined) {
      section = sections.get(name) ?? new Map();
      sections.set(name, section);
    }
    const [, key, value] = /^([^\s#;[=][^=]*?)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (key !== undefined) section.set(key.toLowerCase(), value!);
  }
  return sections;
}
