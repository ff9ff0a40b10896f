// Checks whether the operations of a history on one register could have happened one after another, each
// between its call and its return. This is the search of Wing and Gong with Lowe's cache: it takes
// operations in every possible order, but never tries the same set of operations with the same resulting
// value twice. An operation whose outcome is unknown may take effect at any time after its call, or never.

export type RegisterValue = number | undefined;

export type RegisterOperation =
  | { readonly kind: 'read'; readonly value: RegisterValue }
  | { readonly kind: 'write'; readonly value: RegisterValue }
  /** `swapped` is undefined when the outcome is not known. */
  | {
      readonly kind: 'cas';
      readonly from: RegisterValue;
      readonly to: RegisterValue;
      readonly swapped: boolean | undefined;
    };

export interface HistoryOperation {
  readonly operation: RegisterOperation;
  /** Any numbers that grow with time. A call and a return at the same time overlap. */
  readonly called: number;
  /** Undefined when the outcome is not known. */
  readonly returned: number | undefined;
}

interface HistoryEvent {
  readonly at: number;
  readonly isReturn: boolean;
  readonly operation: number;
  previous: HistoryEvent | undefined;
  next: HistoryEvent | undefined;
}

/** The register's value after the operation runs on `value`; undefined if the operation is inconsistent with it. */
function step(operation: RegisterOperation, value: RegisterValue): { readonly value: RegisterValue } | undefined {
  if (operation.kind === 'read') return operation.value === value ? { value } : undefined;
  if (operation.kind === 'write') return { value: operation.value };
  const swaps = operation.from === value;
  if (operation.swapped !== undefined && operation.swapped !== swaps) return undefined;
  return { value: swaps ? operation.to : value };
}

/** A register begins without a value. */
export function isLinearizable(history: readonly HistoryOperation[]): boolean {
  // A read without a known outcome proves nothing.
  const operations = history.filter(({ operation, returned }) => returned !== undefined || operation.kind !== 'read');
  let open = operations.filter(({ returned }) => returned !== undefined).length;
  const head = eventsOf(operations);
  const taken = new Uint32Array(Math.ceil(operations.length / 32));
  const tried = new Set<string>();
  const path: { readonly call: HistoryEvent; readonly value: RegisterValue }[] = [];
  const returnOf = returnsOf(head);
  let value: RegisterValue;
  let event = head.next;
  while (open > 0) {
    if (!event!.isReturn) {
      const { operation } = event!;
      const after = step(operations[operation]!.operation, value);
      if (after !== undefined) {
        flip(taken, operation);
        const state = `${taken.join()}:${after.value}`;
        if (!tried.has(state)) {
          tried.add(state);
          path.push({ call: event!, value });
          value = after.value;
          if (take(event!, returnOf.get(operation))) open--;
          event = head.next;
          continue;
        }
        flip(taken, operation);
      }
      event = event!.next;
    } else {
      // This operation must be taken before its return, but cannot be: an operation before it was taken too early.
      const last = path.pop();
      if (last === undefined) return false;
      value = last.value;
      flip(taken, last.call.operation);
      if (putBack(last.call, returnOf.get(last.call.operation))) open++;
      event = last.call.next;
    }
  }
  return true;
}

/** Links all calls and returns in order of time, calls first. The first element of the list is an empty one. */
function eventsOf(operations: readonly HistoryOperation[]): HistoryEvent {
  const events: HistoryEvent[] = [];
  operations.forEach(({ called, returned }, operation) => {
    const blank = { operation, previous: undefined, next: undefined };
    events.push({ at: called, isReturn: false, ...blank });
    if (returned !== undefined) events.push({ at: returned, isReturn: true, ...blank });
  });
  events.sort((a, b) => a.at - b.at || Number(a.isReturn) - Number(b.isReturn));
  const head: HistoryEvent = { at: 0, isReturn: false, operation: -1, previous: undefined, next: undefined };
  let last = head;
  for (const event of events) {
    last.next = event;
    event.previous = last;
    last = event;
  }
  return head;
}

function returnsOf(head: HistoryEvent): Map<number, HistoryEvent> {
  const returns = new Map<number, HistoryEvent>();
  for (let at = head.next; at !== undefined; at = at.next) if (at.isReturn) returns.set(at.operation, at);
  return returns;
}

function take(call: HistoryEvent, end: HistoryEvent | undefined): boolean {
  unlink(call);
  if (end === undefined) return false;
  unlink(end);
  return true;
}

function putBack(call: HistoryEvent, end: HistoryEvent | undefined): boolean {
  if (end !== undefined) link(end);
  link(call);
  return end !== undefined;
}

function unlink({ previous, next }: HistoryEvent): void {
  previous!.next = next;
  if (next !== undefined) next.previous = previous;
}

function link(event: HistoryEvent): void {
  event.previous!.next = event;
  if (event.next !== undefined) event.next.previous = event;
}

function flip(bits: Uint32Array, at: number): void {
  bits[at >>> 5]! ^= 1 << (at & 31);
}
