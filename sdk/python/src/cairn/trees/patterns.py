"""Exclude patterns, with the semantics of a .gitignore file at the root of the directory."""

import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import NamedTuple

from ..arguments import check_text, wrong_argument

# An escaped character, a bracket expression, a run of stars, or any other character.
_GLOB_TOKEN = re.compile(r"(?s)\\.|\[[!^]?\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*\]|\*+|.")
_SPECIAL = re.compile(r"[*?[\\]")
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
    position: int
    is_negated: bool
    is_directory_only: bool


class Patterns:
    """Those without a wildcard are looked up, so their number does not matter."""

    def __init__(self, lines: Iterable[str]) -> None:
        if isinstance(lines, (str, bytes)) or not isinstance(lines, Iterable):
            raise wrong_argument("ignore", "must be a list of patterns, such as ['.git', '*.log']")
        # An editor may have put a byte order mark before the first line of a file.
        texts = (check_text(line, "ignore").removeprefix("\ufeff") for line in lines if line)
        self.lines = tuple(text for text in texts if text.strip() and text[0] != "#")
        # By name, or by path with a leading slash.
        self._literals: dict[str, list[_Rule]] = {}
        self._wildcards: list[tuple[_Rule, re.Pattern[str]]] = []
        for position, line in enumerate(self.lines):
            # A malformed pattern matches nothing, as in Git.
            with suppress(re.error):
                self._add(position, line)

    def match(self, path: str, is_directory: bool) -> bool:
        """Whether the path, or a directory above it, is excluded. For each, the last matching pattern decides."""
        return bool(self.lines) and with_parents(self.decide, path, is_directory)

    def decide(self, path: str, is_directory: bool) -> bool | None:
        """Whether the last pattern that matches the path itself excludes it. None if there is none."""
        literals = (*self._literals.get(path.rpartition("/")[2], ()), *self._literals.get(f"/{path}", ()))
        found = [rule for rule in literals if is_directory or not rule.is_directory_only]
        for rule, expression in reversed(self._wildcards):
            if (is_directory or not rule.is_directory_only) and expression.fullmatch(path):
                found.append(rule)
                break
        return not max(found).is_negated if found else None

    def _add(self, position: int, line: str) -> None:
        text = line.removesuffix("\n").removesuffix("\r").removeprefix("!")
        if _SPECIAL.search(text):
            tokens = _GLOB_TOKEN.findall(text)
            while tokens[-1] == " ":
                tokens.pop()
            glob = "".join(tokens)
        else:
            tokens, glob = [], text.rstrip(" ")
        rule = _Rule(position, line[0] == "!", glob.endswith("/"))
        glob = glob.removesuffix("/")
        if glob.startswith("./"):
            glob = "/" + glob[1:].lstrip("/")
        if "\\" in tokens:
            raise re.error("trailing backslash")
        if any(token[0] in "*?[" for token in tokens):
            self._wildcards.append((rule, _compile(glob)))
            return
        literal = re.sub(r"(?s)\\(.)", r"\1", glob) if tokens else glob
        self._literals.setdefault(f"/{literal.removeprefix('/')}" if "/" in literal else literal, []).append(rule)


def with_parents(decide: Callable[[str, bool], bool | None], path: str, is_directory: bool) -> bool:
    """Whether the path, or a directory above it, is excluded. Decides from the top down."""
    end = path.find("/")
    while end >= 0:
        if decide(path[:end], True):
            return True
        end = path.find("/", end + 1)
    return bool(path and decide(path, is_directory))


def _compile(glob: str) -> re.Pattern[str]:
    names: list[list[str]] = [[]]
    for token in _GLOB_TOKEN.findall(glob):
        if token == "/":
            names.append([])
        else:
            names[-1].append("**" if token.startswith("**") else token)
    *parents, last = [["**"], *names] if len(names) == 1 else names[0 if names[0] else 1 :]
    expression = "".join("(?:.*/)?" if name == ["**"] else "".join(map(_translate, name)) + "/" for name in parents)
    expression += ".+" if last == ["**"] else "".join(map(_translate, last))
    return re.compile(expression, re.DOTALL)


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
