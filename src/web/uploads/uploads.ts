// All uploads of this page. They go one after the other, and on by themselves when a server is back that was lost. The browser
// remembers what was not finished when the page was closed.

import { systemClock } from '../../base/clock.js';
import { Cell } from '../state/cell.js';
import { remembered } from '../state/remembered.js';
import { sessionState } from '../state/session.js';
import type { NamedFile } from './named-file.js';
import { hasLostServer, Upload } from './upload.js';

/** An upload that the page was closed over. */
export interface Interrupted {
  readonly folder: string;
  readonly count: number;
}

/** Pause before an upload that has lost the server tries again. */
const pauseMilliseconds = 5000;

export const uploads: Cell<readonly Upload[]> = new Cell<readonly Upload[]>([]);

/** Goes up whenever files were stored, so that lists are read again. */
export const storedTurn: Cell<number> = new Cell(0);

/** The account that the uploads are of; undefined where there are none. */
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
      storedTurn.value += 1;
      startNext();
    }
    if (hasLostServer(upload.progress.value)) goOnLater(upload);
  });
  uploads.value = [...uploads.value, upload];
  startNext();
}

function goOnLater(upload: Upload): void {
  systemClock.after(pauseMilliseconds, () => {
    if (!hasLostServer(upload.progress.value) || !uploads.value.includes(upload)) return;
    if (uploads.value.some(isRunning)) goOnLater(upload);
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
  if (uploads.value.some(isRunning)) return;
  const next = uploads.value.find((upload) => stateOf(upload) === 'waiting');
  if (next !== undefined) resumeUpload(next);
}

/** Uploads belong to the account that began them. When its login has ended by itself, it may come back to them. */
function dropOfOthers(): void {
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

/** Has the browser ask before it closes the page over an upload, and then remember it. */
export function guardUploads(): void {
  sessionState.onChange(dropOfOthers);
  addEventListener('beforeunload', (event) => {
    if (uploads.value.some(isRunning)) event.preventDefault();
  });
  // Where no files are taken, the browser would show a dropped one in place of the page.
  for (const name of ['dragover', 'drop'] as const) {
    addEventListener(name, (event) => {
      if (event.dataTransfer?.types.includes('Files')) event.preventDefault();
    });
  }
  // Not before: another tab would call an upload interrupted that goes on here.
  addEventListener('pagehide', remember);
}
