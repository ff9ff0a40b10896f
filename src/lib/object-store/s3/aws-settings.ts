// Settings and keys where all tools for S3 look for them: variables of the environment, and profiles in the files
// `~/.aws/credentials` and `~/.aws/config`.

import { join } from 'node:path';
import { CairnError } from '../../../base/errors.js';

/** What the process sees around it. */
export interface Surroundings {
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly homeDirectory: string;
  /** `undefined` where there is no such file. */
  readonly readTextFile: (path: string) => Promise<string | undefined>;
}

export interface AwsSettings {
  /** Without those that are empty, which count as none. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly profileName: string;
  /** Settings of the profile, by their names in small letters. */
  readonly profile: ReadonlyMap<string, string>;
}

/** Fails with `invalid_argument` when `AWS_PROFILE` names none that there is. */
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
      `there is no profile ${JSON.stringify(profileName)}, which AWS_PROFILE names`,
    );
  }
  return { variables, profileName, profile: new Map([...(inConfig ?? []), ...(inCredentials ?? [])]) };
}

/** The sections of such a file. Settings of settings, which are indented, are left out. */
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
