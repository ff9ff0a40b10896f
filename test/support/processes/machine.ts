// A machine for a test that follows the manual as root: a host of the test's own network, with its own /etc and /var/lib. It imitates
// systemd, which cannot run there. Use it only where `isInOwnNetwork` is true, so that its processes end with the test.

import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { promisify } from 'node:util';
import type { Host } from '../network/own-network.js';
import { projectRoot } from '../runner/project-root.js';
import { bundledCairn } from './cairn-process.js';

const path = '/srv/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Shell code that imitates each protection of a unit, given its value. */
const protections: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  ProtectHome: { yes: 'for home in /home /root; do mount -t tmpfs -o ro,mode=000 none $home; done' },
  PrivateTmp: { yes: 'for tmp in /tmp /var/tmp; do mount -t tmpfs -o mode=1777 none $tmp; done' },
  ProtectSystem: { strict: 'for each in / /etc /var/lib /srv; do mount -o remount,bind,ro $each; done' },
};
/** `Machine` applies the first of these itself. The others concern supervision and scheduling, or need systemd's own filters. */
const otherKeys = [
  ...[
    'User',
    'StateDirectory',
    'StateDirectoryMode',
    'EnvironmentFile',
    'ExecStart',
    'Type',
    'UMask',
    'NoNewPrivileges',
  ],
  ...[
    'TimeoutStopSec',
    'Restart',
    'RestartForceExitStatus',
    'RestartSec',
    'LimitNOFILE',
    'Nice',
    'IOSchedulingClass',
    'PrivateDevices',
    'ProtectControlGroups',
  ],
  ...[
    'ProtectKernelModules',
    'ProtectKernelTunables',
    'RestrictAddressFamilies',
    'RestrictSUIDSGID',
    'LockPersonality',
  ],
];

/** The commands of the units that Debian's packages install. */
const packagedUnits: Readonly<Record<string, string>> = {
  haproxy: 'exec haproxy -db -f /etc/haproxy/haproxy.cfg',
  prometheus: `install -d -o prometheus /var/lib/prometheus
    exec setpriv --reuid prometheus --regid prometheus --init-groups prometheus --config.file=/etc/prometheus/prometheus.yml --storage.tsdb.path=/var/lib/prometheus`,
};

export class Machine {
  /** What the services have written. */
  journal = '';
  readonly #services = new Map<string, ChildProcess>();

  private constructor(
    readonly directory: string,
    private readonly entry: readonly string[],
  ) {}

  /** `hosts` is the content of /etc/hosts. The machine's working directory, /srv, has the command and `deploy/`. */
  static async start(directory: string, host: Host, hosts: string): Promise<Machine> {
    for (const folder of ['var/lib', 'srv/bin', 'srv/node', 'srv/cairn'])
      await mkdir(join(directory, folder), { recursive: true });
    const nodeRoot = dirname(dirname(process.execPath));
    const command = `/srv/node/${relative(nodeRoot, process.execPath)} /srv/cairn/${relative(projectRoot, bundledCairn)}`;
    await writeFile(join(directory, 'srv/bin/cairn'), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 });
    const setup = `cp -a /etc . && rm etc/hosts && printf %s "$1" > etc/hosts && cp -r "$2/deploy" srv
      mount --bind "$2" srv/cairn && mount --bind "$3" srv/node
      for each in etc var/lib srv; do mount --rbind $each /$each; done
      echo ready && exec cat`;
    const [program, ...args] = [
      ...host.entry,
      'unshare',
      '--mount',
      'sh',
      '-ec',
      setup,
      'sh',
      hosts,
      projectRoot,
      nodeRoot,
    ];
    const holder = spawn(program!, args, { cwd: directory, stdio: ['pipe', 'pipe', 'inherit'] });
    await once(holder.stdout, 'data');
    return new Machine(directory, [
      '--target',
      `${holder.pid}`,
      '--net',
      '--mount',
      'env',
      '-i',
      '-C',
      '/srv',
      `PATH=${path}`,
    ]);
  }

  /** Runs commands as root, and then the `systemctl` commands among them. Returns their output. */
  async run(commands: string): Promise<string> {
    const script = `systemctl() { echo "systemctl $*"; }\n${commands}`;
    const args = [...this.entry, 'HOME=/var/lib/root', 'bash', '-euo', 'pipefail', '-c', script];
    const { stdout } = await promisify(execFile)('nsenter', args);
    for (const [, unit] of stdout.matchAll(/^systemctl (?:enable --now|start|restart) ([\w-]+)$/gm))
      await this.#startUnit(unit!);
    return stdout;
  }

  async stop(unit: string): Promise<void> {
    const child = this.#services.get(unit);
    this.#services.delete(unit);
    if (child?.exitCode === null && child.kill()) await once(child, 'exit');
  }

  async #startUnit(unit: string): Promise<void> {
    await this.stop(unit);
    const settings = unit in packagedUnits ? undefined : await this.#settingsOf(unit);
    const script = settings === undefined ? packagedUnits[unit]! : scriptOf(settings);
    const child = spawn('nsenter', [...this.entry, 'unshare', '--mount', 'bash', '-ec', script], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const output of [child.stdout, child.stderr]) {
      output.on('data', (text) => {
        this.journal += text;
      });
    }
    if (settings?.Type !== 'oneshot') this.#services.set(unit, child);
    else if ((await once(child, 'close'))[0] !== 0) throw new Error(`${unit} failed: ${this.journal.slice(-2000)}`);
  }

  async #settingsOf(unit: string): Promise<Record<string, string>> {
    const text = await readFile(join(this.directory, `etc/systemd/system/${unit}.service`), 'utf8');
    const section = text.split('[Service]')[1]!.split('\n[')[0]!;
    return Object.fromEntries([...section.matchAll(/^(\w+)=(.*)$/gm)].map(([, key, value]) => [key!, value!]));
  }
}

/** Throws for a setting that it does not know, so that a new one cannot go untested unnoticed. */
function scriptOf(settings: Readonly<Record<string, string>>): string {
  const {
    User: user,
    StateDirectory: state,
    StateDirectoryMode: mode,
    EnvironmentFile: file,
    UMask: mask = '022',
  } = settings;
  const protecting = Object.entries(settings).flatMap(([key, value]) => {
    const code = otherKeys.includes(key) ? [] : protections[key]?.[value];
    if (code === undefined) throw new Error(`the test cannot imitate ${key}=${value}`);
    return code;
  });
  const privileges = settings.NoNewPrivileges === 'yes' ? '--no-new-privs' : '';
  return [
    state
      ? `install -d -o ${user} -m ${mode} /var/lib/${state} && mount --bind /var/lib/${state} /var/lib/${state}`
      : '',
    file ? `set -a && . ${file.replace(/^-/, '')} && set +a` : '',
    ...protecting,
    `export HOME=~${user} && umask ${mask} && cd /`,
    `exec setpriv --reuid ${user} --regid ${user} --init-groups ${privileges} ${settings.ExecStart}`,
  ].join('\n');
}
