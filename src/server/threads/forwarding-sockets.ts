// The Unix domain sockets over which workers forward requests to the main thread. As in the PROXY protocol, a
// connection starts with a preamble: one line of JSON with the endpoints of the client's connection. The client's
// decrypted bytes follow. The sockets are bound in a directory that no other user can enter.
//
// The system may clean that directory at any time. So on Linux the server keeps a descriptor of each socket's inode, and
// removes the directory itself. Workers connect through /proc/self/fd, and a crash leaves nothing behind.

import { once } from 'node:events';
import { type FileHandle, open, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { certificateName, type PeerSocket, setCertificateAccount } from '../../api/auth/connection.js';
import { CairnError } from '../../base/errors.js';
import { makeSocketDirectory } from './socket-directory.js';

/** Longest preamble that passes the peer address of a forwarded connection to the main thread. */
const forwardingPreambleBytesMax = 4096;

/** The endpoints of a client's connection. */
interface Preamble {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly localAddress: string | undefined;
  readonly localPort: number | undefined;
  /** The account that the verified client certificate stands for. */
  readonly account: string | undefined;
}

type ClientSocket = PeerSocket & Pick<Socket, 'localAddress' | 'localPort'>;

/** Opens a connection to the main thread on behalf of a client. */
export function connectToMainThread(path: string, client: ClientSocket): Socket {
  const { remoteAddress, remotePort, localAddress, localPort } = client;
  const preamble: Preamble = { remoteAddress, remotePort, localAddress, localPort, account: certificateName(client) };
  const socket = connect({ path, noDelay: true, allowHalfOpen: true });
  socket.write(`${JSON.stringify(preamble)}\n`);
  return socket;
}

export interface ForwardingSockets {
  /** The path of each receiver's socket, in the order of the receivers. */
  readonly paths: readonly string[];
  close(): Promise<void>;
}

/**
 * Listens on one forwarding socket per receiver, and passes it each connection as if the client had connected directly.
 * `data` is the server's data directory.
 */
export async function openForwardingSockets(
  data: string,
  receivers: readonly ((socket: Socket) => void)[],
): Promise<ForwardingSockets> {
  const unlinked = process.platform === 'linux' ? await unlink(await listen(data, receivers)) : undefined;
  return unlinked ?? listen(data, receivers, true);
}

/** Linux's flag that opens only a file's inode. Node has no constant for it. */
const O_PATH = 0o10000000;

/** Closes the sockets and returns undefined if they cannot be reached without their names, as where /proc is missing. */
async function unlink(named: ForwardingSockets): Promise<ForwardingSockets | undefined> {
  const inodes: FileHandle[] = [];
  const close = async () => {
    await named.close();
    for (const inode of inodes) await inode.close();
  };
  try {
    for (const path of named.paths) inodes.push(await open(path, O_PATH));
    await rm(dirname(named.paths[0]!), { recursive: true });
    const paths = inodes.map(({ fd }) => `/proc/self/fd/${fd}`);
    const probe = connect(paths[0]!);
    await once(probe, 'connect').finally(() => probe.destroy());
    return { paths, close };
  } catch {
    await close();
    return undefined;
  }
}

async function listen(
  data: string,
  receivers: readonly ((socket: Socket) => void)[],
  mustLast = false,
): Promise<ForwardingSockets> {
  const directory = await makeSocketDirectory(data, mustLast);
  const servers = receivers.map((receive) =>
    createServer({ allowHalfOpen: true }, (socket) => {
      // The receiver handles errors itself.
      socket.on('error', () => {});
      readPreamble(socket, (preamble) => receive(asClientSocket(socket, preamble)));
    }),
  );
  const paths = receivers.map((_receive, index) => join(directory, String(index)));
  const close = async () => {
    for (const server of servers) server.close();
    await rm(directory, { recursive: true, force: true });
  };
  try {
    await Promise.all(
      servers.map(
        (server, index) =>
          new Promise<void>((resolve, reject) => server.once('error', reject).listen(paths[index], resolve)),
      ),
    );
  } catch (cause) {
    await close();
    throw new CairnError('unavailable', `cannot listen in ${directory}`, { cause });
  }
  return { paths, close };
}

function readPreamble(socket: Socket, done: (preamble: Preamble) => void): void {
  let line = Buffer.alloc(0);
  const onReadable = () => {
    for (let piece = socket.read(); piece !== null; piece = socket.read()) {
      line = Buffer.concat([line, piece as Buffer]);
      const end = line.indexOf('\n');
      if (end < 0 && line.length < forwardingPreambleBytesMax) continue;
      socket.off('readable', onReadable).off('end', onEnd);
      if (end < 0) {
        socket.destroy();
        return;
      }
      if (end + 1 < line.length) socket.unshift(line.subarray(end + 1));
      done(JSON.parse(line.subarray(0, end).toString()) as Preamble);
      return;
    }
  };
  const onEnd = () => socket.destroy();
  socket.on('readable', onReadable).once('end', onEnd);
}

/** Gives the socket the addresses and the certificate of the client's connection. */
function asClientSocket(socket: Socket, { account, ...preamble }: Preamble): Socket {
  const shown = { ...preamble, isForwarded: true };
  setCertificateAccount(socket, account);
  for (const [name, value] of Object.entries(shown)) Object.defineProperty(socket, name, { value });
  return socket;
}
