// State of the dialog that confirms irreversible actions.

import { Cell } from './cell.js';

export interface Confirmation {
  readonly title: string;
  readonly text: string;
  /** The label of the confirm button. */
  readonly action: string;
}

export interface OpenConfirmation extends Confirmation {
  close(isConfirmed: boolean): void;
}

export const confirmation: Cell<OpenConfirmation | undefined> = new Cell<OpenConfirmation | undefined>(undefined);

/** Resolves to true if the user confirms. Cancels any confirmation that is still open. */
export function confirmAction(request: Confirmation): Promise<boolean> {
  confirmation.value?.close(false);
  return new Promise((resolve) => {
    confirmation.value = {
      ...request,
      close(isConfirmed) {
        confirmation.value = undefined;
        resolve(isConfirmed);
      },
    };
  });
}
