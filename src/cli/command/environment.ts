// The environment variables that commands read, as listed in help, in the manual page and in the reference.

export const environmentVariables: Readonly<Record<string, string>> = {
  CAIRN_SERVER: 'default for --server',
  CAIRN_TOKEN: 'default for --token',
  CAIRN_PASSWORD: 'password for --user and login, instead of a prompt',
  CAIRN_CA: 'default for --ca',
  CAIRN_COMPRESSION: 'default for --compression',
  XDG_CONFIG_HOME: 'base directory of saved logins (default: ~/.config)',
  XDG_CACHE_HOME: 'base directory of the caches of sync, checkout and put (default: ~/.cache)',
  'AWS_*': 'endpoint, region and credentials for s3:// URLs',
  'OTEL_*': 'OpenTelemetry trace export of the server',
};

export const environmentHelp = [
  'Environment:',
  ...Object.entries(environmentVariables).map(([name, meaning]) => `${name.padEnd(18)} ${meaning}`),
].join('\n  ');
