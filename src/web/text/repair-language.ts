// With LANG=C.UTF-8, WebKitGTK reports the language `C`, which Intl refuses. uPlot passes it to Intl while it loads, so the
// entry point imports this module first.

try {
  Intl.getCanonicalLocales(navigator.language);
} catch {
  Object.defineProperty(navigator, 'language', { value: 'en' });
}
