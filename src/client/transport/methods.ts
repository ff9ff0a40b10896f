// What a client has to know of methods beside their messages. Methods are named by path, as in `/package.Service/Method`.

/** Methods with such names change nothing, or at most how long something stays. */
const reads =
  /\/(Get|List|Find|Extend|Stat|Check|Diff|Count|Range|Negotiate|Download|BatchRead|Read|StreamRead|Watch)\w*$/;
/** Done twice, they have the same effect as done once. */
const idempotentWrites = /\/(Upload|BatchWrite|StopStream)$/;
/** These carry blobs, or make the server look at all there is of something. */
const long =
  /\/(Download|Read|ReadSlice|StreamRead|Upload|Write|StreamWrite|Delete|CheckDelete|CheckTree|SetNamedTree|AddPin|CompactHistory|ListDamagedBlobs|Verify|StopStream)$/;
const watches = /\/Watch\w*$/;
const streams =
  /\/(Download|ReadSlice|StreamRead|Watch\w*|HoldParts|CollectParts|MeasureNames|CheckBlobs|ListDamagedBlobs|Fill|AwaitWrites|ShareHold)$/;

/** These carry names and text, which compression shortens; it does not shorten blobs and digests. */
const texts = /\.(Tree|Account|Meta|Member|Cluster|Event)Service\//;

/** Both sides speak when they have something to say. */
const conversations = /\/(SyncEvents|MessageStream|Publish|Subscribe)$/;
/** The server speaks at once, and then when it has something to say. */
const greetings = /\.StreamService\/(Publish|Subscribe)$/;

/** Whether a call may be repeated if its outcome is not known. */
export function isRepeatable(method: string): boolean {
  return reads.test(method) || idempotentWrites.test(method);
}

/** Whether an answer may have more than one message. */
export function answersMany(method: string): boolean {
  return streams.test(method) || conversations.test(method);
}

/** How long a silence means that something is wrong; `never` if it only means that there is no news. */
export function silenceIn(method: string): 'short' | 'long' | 'never' {
  if (long.test(method)) return 'long';
  return watches.test(method) || conversations.test(method) ? 'never' : 'short';
}

/** Whether an answer may begin without a message. */
export function mayBeginSilently(method: string): boolean {
  return silenceIn(method) === 'never' && !greetings.test(method);
}

export function isWorthCompressing(method: string): boolean {
  return texts.test(method);
}
