// Converts files and tasks to messages, and filters events by kind.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { CairnError } from '../../../base/errors.js';
import type { ClusterTask } from '../../../cluster/tasks.js';
import {
  type Event,
  EventKind,
  type FileInfoSchema,
  Task_Phase as Phase,
  type TaskSchema,
} from '../../../gen/cairn/v1/event_service_pb.js';
import type { FileInfo } from '../../../names/file/file-info.js';

export function toFileMessage(info: FileInfo): MessageInitShape<typeof FileInfoSchema> {
  const { fileId, name, version, size, contentType = '', createdAt, modifiedAt } = info;
  return {
    fileId,
    name,
    contentType,
    version: BigInt(version),
    size: BigInt(size),
    createdMs: BigInt(createdAt),
    modifiedMs: BigInt(modifiedAt),
  };
}

const phases = { waiting: Phase.WAITING, running: Phase.RUNNING, completed: Phase.COMPLETED } as const;

export function toTaskMessage(task: ClusterTask): MessageInitShape<typeof TaskSchema> {
  const { taskId, kind, phase, done, total, startedAt, changedAt } = task;
  const seconds = (changedAt - startedAt) / 1000;
  return {
    taskId,
    kind,
    phase: phases[phase],
    doneCount: BigInt(done),
    totalCount: BigInt(total),
    startedMs: BigInt(startedAt),
    rate: seconds > 0 ? done / seconds : 0,
  };
}

const kinds: Readonly<Record<NonNullable<Event['payload']['case']>, EventKind>> = {
  node: EventKind.NODE,
  placement: EventKind.PLACEMENT,
  file: EventKind.FILE,
  stream: EventKind.STREAM,
  task: EventKind.TASK,
};

const everyKind: readonly EventKind[] = Object.values(kinds);

/** An empty list selects all kinds. Throws `invalid_argument` for an unknown kind. */
export function kindsIn(wanted: readonly EventKind[]): readonly EventKind[] {
  const unknown = wanted.find((kind) => !everyKind.includes(kind));
  if (unknown !== undefined) throw new CairnError('invalid_argument', `unknown event kind ${unknown}`);
  return wanted.length === 0 ? everyKind : wanted;
}

export function isOfKind({ payload }: Event, wanted: readonly EventKind[]): boolean {
  return payload.case !== undefined && wanted.includes(kinds[payload.case]);
}
