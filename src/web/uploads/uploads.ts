// The upload queue. Uploads run one at a time, and resume automatically when the server is reachable again. If the tab
// is closed during an upload, the next visit shows a reminder.

import { systemClock } from '../../base/clock.js';
import { Cell } from '../state/cell.js';
import { remembered } from '../state/remembered.js';
import { sessionState } from '../state/session.js';
import type { NamedFile } from './named-file.js';
import { hasLostServer, Upload } from './upload.js';

/** An upload that was unfinished when the tab was closed. */
export interface Interrupted {
  readonly folder: string;
  readonly count: number;
}

/** Delay before retrying an upload that lost its connection. */
const pauseMilliseconds = 5000;

export const uploads: Cell<readonly Upload[]> = new Cell<readonly Upload[]>([]);

/** Incremented when files may have changed, to make listings reload. */
export const filesRevision: Cell<number> = new Cell(0);

/** The account that owns the uploads. Undefined if the server has no accounts. */
let owner: string | undefined;

const memory = remembered<Interrupted>('interrupted');
export const interrupted: Cell<Interrupted | undefined> = new Cell(memory.read());

export function addUpload(folder: string, files: readonly NamedFile[]): void {
  if (files.length === 0) return;
  forgetInterrupted();
  const upload = new Upload(folder, files);
  let { state } = upload.progress.value;
  upload.progress.onChange(() => {
    const next = upload.progress.value.state;
    if (next === state) return;
    state = next;
    if (next !== 'waiting' && next !== 'running') {
      filesRevision.value += 1;
      startNext();
    }
    if (hasLostServer(upload.progress.value)) resumeLater(upload);
  });
  uploads.value = [...uploads.value, upload];
  startNext();
}

function resumeLater(upload: Upload): void {
  systemClock.after(pauseMilliseconds, () => {
    if (!hasLostServer(upload.progress.value) || !uploads.value.includes(upload)) return;
    if (uploads.value.some(isRunning)) resumeLater(upload);
    else resumeUpload(upload);
  });
}

export function resumeUpload(upload: Upload): void {
  const state = sessionState.value;
  if (state.kind === 'open') upload.start(state.session.token);
}

export function dismissUpload(upload: Upload): void {
  uploads.value = uploads.value.filter((each) => each !== upload);
  startNext();
}

export function forgetInterrupted(): void {
  interrupted.value = undefined;
  memory.write(undefined);
}

function stateOf({ progress }: Upload) {
  return progress.value.state;
}

function isRunning(upload: Upload): boolean {
  return stateOf(upload) === 'running';
}

function startNext(): void {
  // An upload that will resume keeps its turn, or its files could replace newer versions.
  if (uploads.value.some((upload) => isRunning(upload) || hasLostServer(upload.progress.value))) return;
  const next = uploads.value.find((upload) => stateOf(upload) === 'waiting');
  if (next !== undefined) resumeUpload(next);
}

/** Drops the uploads on logout or a change of account. They survive an expired login, so that the user can resume. */
function dropOnAccountChange(): void {
  const state = sessionState.value;
  if (state.kind === 'open') {
    const { account } = state.session;
    if (owner !== undefined && account !== owner) dropAll();
    owner = account;
  } else if (state.kind === 'closed' && !state.hasEnded) {
    dropAll();
    owner = undefined;
  }
}

function dropAll(): void {
  const dropped = uploads.value;
  uploads.value = [];
  for (const upload of dropped) upload.pause();
  forgetInterrupted();
}

function remember(): void {
  const unfinished = uploads.value.filter((upload) => stateOf(upload) !== 'over');
  const [first] = unfinished;
  if (first === undefined) return;
  const count = unfinished.reduce((sum, { files, progress }) => sum + files.length - progress.value.storedCount, 0);
  memory.write({ folder: first.folder, count });
}

/** Prompts before the tab is closed during an upload, and records unfinished uploads. */
export function guardUploads(): void {
  sessionState.onChange(dropOnAccountChange);
  addEventListener('beforeunload', (event) => {
    if (uploads.value.some(isRunning)) event.preventDefault();
  });
  // Without this, a file dropped on a view with no drop target would replace the page.
  for (const name of ['dragover', 'drop'] as const) {
    addEventListener(name, (event) => {
      if (event.dataTransfer?.types.includes('Files')) event.preventDefault();
    });
  }
  // Record only on pagehide. Otherwise another tab would report a running upload as interrupted.
  addEventListener('pagehide', remember);
}
