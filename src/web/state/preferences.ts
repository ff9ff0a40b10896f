// User preferences (language and theme), persisted in the browser.

import { chinese } from '../text/chinese.js';
import { english, type Texts } from '../text/english.js';
import { Cell, useCell } from './cell.js';
import { remembered } from './remembered.js';

export const languages = { en: english, zh: chinese } as const;
export type Language = keyof typeof languages;

export const themes = ['system', 'light', 'dark'] as const;
export type Theme = (typeof themes)[number];

const savedLanguage = remembered<Language>('language');
const savedTheme = remembered<Theme>('theme');

const ofBrowser: Language = navigator.language.startsWith('zh') ? 'zh' : 'en';
export const language: Cell<Language> = new Cell(savedLanguage.read() ?? ofBrowser);
export const theme: Cell<Theme> = new Cell(savedTheme.read() ?? 'system');

export function useTexts(): Texts {
  return languages[useCell(language)];
}

/** Applies the preferences to the document, and saves them when they change. */
export function applyPreferences(): void {
  const apply = () => {
    const { documentElement } = document;
    documentElement.lang = language.value === 'zh' ? 'zh-CN' : 'en';
    documentElement.dataset.theme = theme.value;
  };
  language.onChange(() => savedLanguage.write(language.value));
  theme.onChange(() => savedTheme.write(theme.value));
  language.onChange(apply);
  theme.onChange(apply);
  apply();
}
