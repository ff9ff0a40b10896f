// Navigation links and user preferences.

import { useState } from 'preact/hooks';
import { useCell } from '../state/cell.js';
import { attempt } from '../state/notice.js';
import { language, languages, theme, themes, useTexts } from '../state/preferences.js';
import { hrefTo } from '../state/route.js';
import { type Section, sectionsFor } from '../state/sections.js';
import { logOut, type Session } from '../state/session.js';
import { Choice } from './choice.js';

export function Sidebar({ section, session }: { readonly section: Section | 'docs'; readonly session: Session }) {
  const texts = useTexts();
  // Only a phone hides the links behind the button.
  const [isOpen, setOpen] = useState(false);
  const close = () => setOpen(false);
  return (
    <header class="sidebar">
      <button type="button" class="skip" onClick={() => document.querySelector<HTMLElement>('main')?.focus()}>
        {texts.skip}
      </button>
      <a class="brand" href={hrefTo()}>
        Cairn
      </a>
      <button type="button" class="menu" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        {texts.menu}
      </button>
      <nav aria-label={texts.navigation}>
        {sectionsFor(session).map((name) => (
          <a key={name} href={hrefTo(name)} onClick={close} aria-current={name === section ? 'page' : undefined}>
            {texts.sections[name]}
          </a>
        ))}
      </nav>
      <div class="choices">
        <a href={hrefTo('docs')} onClick={close} aria-current={section === 'docs' ? 'page' : undefined}>
          {texts.documentation}
        </a>
        <Choice
          label={texts.languageLabel}
          value={useCell(language)}
          options={Object.entries(languages).map(([value, { language: name }]) => [value, name])}
          onChoose={(value) => {
            language.value = value as keyof typeof languages;
          }}
        />
        <Choice
          label={texts.theme.label}
          value={useCell(theme)}
          options={themes.map((name) => [name, texts.theme[name]])}
          onChoose={(value) => {
            theme.value = value as (typeof themes)[number];
          }}
        />
        {session.account !== undefined && (
          <p class="quiet">
            {texts.login.as(session.account)}
            <button type="button" class="link" onClick={() => attempt(() => logOut(session))}>
              {texts.login.out}
            </button>
          </p>
        )}
      </div>
    </header>
  );
}
