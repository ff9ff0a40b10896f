// Questions that have to be answered before something is done that cannot be undone.

import { Cell } from './cell.js';

export interface Question {
  readonly title: string;
  readonly text: string;
  /** What the button says that does it. */
  readonly action: string;
}

export interface OpenQuestion extends Question {
  answer(isYes: boolean): void;
}

export const question: Cell<OpenQuestion | undefined> = new Cell<OpenQuestion | undefined>(undefined);

/** Resolves to whether it may be done. */
export function ask(asked: Question): Promise<boolean> {
  question.value?.answer(false);
  return new Promise((resolve) => {
    question.value = {
      ...asked,
      answer(isYes) {
        question.value = undefined;
        resolve(isYes);
      },
    };
  });
}
