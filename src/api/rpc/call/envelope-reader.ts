// Reads the envelopes of a request, with the errors of an RPC.

import { Code, ConnectError } from '@connectrpc/connect';
import { EnvelopeReader } from '../../../base/node/envelope-reader.js';
import { type MessageLimits, messageTooLong } from './message-limits.js';

export function envelopeReader(ofMethod: MessageLimits): EnvelopeReader {
  return new EnvelopeReader(ofMethod.bytesMax, (bytes) => messageTooLong(ofMethod, bytes));
}

export function incompleteEnvelope(): ConnectError {
  return new ConnectError('protocol error: incomplete envelope', Code.InvalidArgument);
}
