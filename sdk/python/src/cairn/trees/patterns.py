"""Exclude patterns, with the semantics of a .gitignore file at the root of the directory."""

import re
from collections.abc import Iterable
from contextlib import suppress
from typing import NamedTuple

from ..arguments import check_text, wrong_argument

# An escaped character, a bracket expression, a run of stars, or any other character.
_GLOB_TOKEN = re.compile(r"(?s)\\.|\[[!^]?\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*\]|\*+|.")
_BRACKET_TOKEN = re.compile(r"(?s)\[:[a-z]+:\]|\\?.")
_BRACKET_SYNTAX = {
    "-": "-",
    "[:alnum:]": "0-9A-Za-z",
    "[:alpha:]": "A-Za-z",
    "[:blank:]": r" \t",
    "[:cntrl:]": r"\x00-\x1f\x7f",
    "[:digit:]": "0-9",
    "[:graph:]": "!-~",
    "[:lower:]": "a-z",
    "[:print:]": " -~",
    "[:punct:]": r"!-/:-@\[-`{-~",
    "[:space:]": r" \t-\r",
    "[:upper:]": "A-Z",
    "[:xdigit:]": "0-9A-Fa-f",
}


class _Rule(NamedTuple):
    expression: re.Pattern[str]
    is_negated: bool
    is_directory_only: bool


class Patterns:
    def __init__(self, lines: Iterable[str]) -> None:
        if isinstance(lines, (str, bytes)) or not isinstance(lines, Iterable):
            raise wrong_argument("ignore", "must be a list of patterns, such as ['.git', '*.log']")
        # An editor may have put a byte order mark before the first line of a file.
        texts = (check_text(line, "ignore").removeprefix("\ufeff") for line in lines if line)
        self.lines = tuple(text for text in texts if text.strip() and text[0] != "#")
        self._rules: list[_Rule] = []
        for line in reversed(self.lines):
            # A malformed pattern matches nothing, as in Git.
            with suppress(re.error):
                self._rules.append(_compile(line))

    def match(self, path: str, is_directory: bool) -> bool:
        """Whether the path, or a directory above it, is excluded. For each, the last matching pattern decides."""
        while path and self._rules:
            if self.decide(path, is_directory):
                return True
            path, is_directory = path.rpartition("/")[0], True
        return False

    def decide(self, path: str, is_directory: bool) -> bool | None:
        """Whether the last pattern that matches the path itself excludes it. None if there is none."""
        for rule in self._rules:
            if (is_directory or not rule.is_directory_only) and rule.expression.fullmatch(path):
                return not rule.is_negated
        return None


def _compile(line: str) -> _Rule:
    tokens = _GLOB_TOKEN.findall(re.sub(r"^\./+", "/", line.removeprefix("!")))
    while tokens and tokens[-1] in " \r\n":
        tokens.pop()
    is_directory_only = tokens[-1:] == ["/"]
    names: list[list[str]] = [[]]
    for token in tokens[:-1] if is_directory_only else tokens:
        if token == "/":
            names.append([])
        else:
            names[-1].append(token)
    *parents, last = [["**"], *names] if len(names) == 1 else names[0 if names[0] else 1 :]
    expression = "".join("(?:.*/)?" if name == ["**"] else "".join(map(_translate, name)) + "/" for name in parents)
    expression += ".+" if last == ["**"] else "".join(map(_translate, last))
    return _Rule(re.compile(expression, re.DOTALL), line[0] == "!", is_directory_only)


def _translate(token: str) -> str:
    if token[0] == "*":
        return "[^/]*"
    if token[0] != "[":
        return "[^/]" if token == "?" else re.escape(token[-1])
    if token == "[":
        raise re.error("unclosed bracket")
    negation = "^" if token[1] in "!^" else ""
    members = _BRACKET_TOKEN.findall(token[1 + len(negation) : -1])
    return f"(?!/)[{negation}{''.join(_BRACKET_SYNTAX.get(each, re.escape(each[-1])) for each in members)}]"
