// SETTINGS frames (RFC 9113, section 6.5).

import { connectionLimits } from '../../base/limits/connection.js';
import {
  ConnectionError,
  errorCodes,
  initialFrameBytesMax,
  readUint32,
  settingNames,
  windowBytesMax,
  writeUint32,
} from './protocol.js';

const settingBytes = 6;

/** The server's settings. All others keep their defaults. */
export const ownSettings = encode([
  [settingNames.maxConcurrentStreams, connectionLimits.streamsPerSessionCountMax],
  [settingNames.initialWindowSize, connectionLimits.streamWindowBytes],
  [settingNames.maxHeaderListSize, connectionLimits.headerListBytesMax],
]);

export function initialWindowSetting(bytes: number): Uint8Array {
  return encode([[settingNames.initialWindowSize, bytes]]);
}

function encode(settings: readonly (readonly [name: number, value: number])[]): Uint8Array {
  const payload = new Uint8Array(settingBytes * settings.length);
  for (const [index, [name, value]] of settings.entries()) {
    payload[settingBytes * index + 1] = name;
    writeUint32(payload, settingBytes * index + 2, value);
  }
  return payload;
}

/** The client's settings that affect a server. */
export interface PeerSettings {
  readonly initialWindow?: number;
  readonly frameBytesMax?: number;
  readonly tableBytes?: number;
}

export function decodeSettings(payload: Buffer): PeerSettings {
  if (payload.length % settingBytes !== 0)
    throw new ConnectionError(errorCodes.frameSizeError, 'truncated SETTINGS frame');
  const settings: { -readonly [Name in keyof PeerSettings]: PeerSettings[Name] } = {};
  for (let at = 0; at < payload.length; at += settingBytes) {
    const value = readUint32(payload, at + 2);
    switch ((payload[at]! << 8) | payload[at + 1]!) {
      case settingNames.headerTableSize:
        settings.tableBytes = Math.min(value, settings.tableBytes ?? value);
        break;
      case settingNames.enablePush:
        if (value > 1) throw invalid('ENABLE_PUSH', value);
        break;
      case settingNames.initialWindowSize:
        if (value > windowBytesMax) throw invalid('INITIAL_WINDOW_SIZE', value, errorCodes.flowControlError);
        settings.initialWindow = value;
        break;
      case settingNames.maxFrameSize:
        if (value < initialFrameBytesMax || value >= 2 ** 24) throw invalid('MAX_FRAME_SIZE', value);
        settings.frameBytesMax = value;
        break;
    }
  }
  return settings;
}

function invalid(
  name: string,
  value: number,
  code: typeof errorCodes.protocolError | typeof errorCodes.flowControlError = errorCodes.protocolError,
): ConnectionError {
  return new ConnectionError(code, `${name} cannot be ${value}`);
}
