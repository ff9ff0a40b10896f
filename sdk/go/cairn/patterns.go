package cairn

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// patterns are the rules of a .gitignore file at the root of a directory. Those without a wildcard are looked up, so
// their number does not matter.
type patterns struct {
	// literals are by name, or by path with a leading slash.
	literals  map[string][]pattern
	wildcards []pattern
}

type pattern struct {
	// position counts from 1.
	position                   int
	expression                 *regexp.Regexp
	isNegated, isDirectoryOnly bool
}

// globToken matches an escaped character, a bracket expression, a run of stars, or any other character.
var globToken = regexp.MustCompile(`(?s)\\.|\[[!^]?\]?(?:\[:[a-z]+:\]|\\.|[^\]\\])*\]|\*+|.`)

// bracketToken matches a named class, an escaped character, or any other character.
var bracketToken = regexp.MustCompile(`(?s)\[:[a-z]+:\]|\\?.`)

// rulesOf drops blank lines, comments, and the byte order mark that an editor may have put before the first line.
func rulesOf(lines []string) (rules []string) {
	for _, line := range lines {
		if line = strings.TrimPrefix(line, "\uFEFF"); strings.TrimSpace(line) != "" && line[0] != '#' {
			rules = append(rules, line)
		}
	}
	return rules
}

// compilePatterns skips malformed patterns, which match nothing in Git either.
func compilePatterns(lines []string) patterns {
	compiled := patterns{literals: map[string][]pattern{}}
	for i, line := range rulesOf(lines) {
		line, isNegated := strings.CutPrefix(strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"), "!")
		if strings.HasPrefix(line, "./") && strings.TrimRight(line, " ") != "./" {
			line = "/" + strings.TrimLeft(line[1:], "/")
		}
		tokens := splitGlob(line)
		for len(tokens) > 0 && tokens[len(tokens)-1] == " " {
			tokens = tokens[:len(tokens)-1]
		}
		rule := pattern{position: i + 1, isNegated: isNegated, isDirectoryOnly: len(tokens) > 0 && tokens[len(tokens)-1] == "/"}
		if rule.isDirectoryOnly {
			tokens = tokens[:len(tokens)-1]
		}
		if slices.Contains(tokens, "[") || slices.Contains(tokens, `\`) {
			continue
		}
		if key, isLiteral := literalKey(tokens); isLiteral {
			compiled.literals[key] = append(compiled.literals[key], rule)
		} else if rule.expression, _ = regexp.Compile(translateGlob(tokens)); rule.expression != nil {
			compiled.wildcards = append(compiled.wildcards, rule)
		}
	}
	return compiled
}

func splitGlob(line string) []string {
	if !strings.ContainsAny(line, `\[*`) {
		return strings.Split(line, "")
	}
	return globToken.FindAllString(line, -1)
}

func literalKey(tokens []string) (key string, isLiteral bool) {
	var text strings.Builder
	if slices.Contains(tokens, "/") && tokens[0] != "/" {
		text.WriteByte('/')
	}
	for _, token := range tokens {
		if strings.ContainsAny(token[:1], "*?[") {
			return "", false
		}
		text.WriteString(strings.TrimPrefix(token, `\`))
	}
	return text.String(), true
}

func translateGlob(tokens []string) string {
	var expression strings.Builder
	expression.WriteString("(?s)^")
	if !slices.Contains(tokens, "/") {
		expression.WriteString("(?:.*/)?")
	} else if tokens[0] == "/" {
		tokens = tokens[1:]
	}
	for i := 0; i < len(tokens); i++ {
		token := tokens[i]
		switch isGlobstar := strings.HasPrefix(token, "**") && (i == 0 || tokens[i-1] == "/"); {
		case isGlobstar && i == len(tokens)-1:
			expression.WriteString(".+")
		case isGlobstar && tokens[i+1] == "/":
			expression.WriteString("(?:.*/)?")
			i++
		case token[0] == '*':
			expression.WriteString("[^/]*")
		case token == "?":
			expression.WriteString("[^/]")
		case token[0] == '[' && len(token) > 2:
			expression.WriteString(translateBracket(token[1 : len(token)-1]))
		default:
			expression.WriteString(quoteToken(token))
		}
	}
	return expression.String() + "$"
}

func translateBracket(members string) string {
	start := "["
	if members[0] == '!' || members[0] == '^' {
		// The slash is a range of its own, so that a leading hyphen stays literal.
		start, members = "[^/-/", members[1:]
	}
	return start + bracketToken.ReplaceAllStringFunc(members, func(token string) string {
		if token == `\-` || strings.HasPrefix(token, "[:") {
			return token
		}
		return quoteToken(token)
	}) + "]"
}

func quoteToken(token string) string {
	if len(token) > 1 {
		token = strings.TrimPrefix(token, `\`)
	}
	return regexp.QuoteMeta(token)
}

// decider reports whether a pattern matches the path itself, and whether that excludes it.
type decider func(name string, isDirectory bool) (isExcluded, isMatched bool)

// withParents also excludes everything below an excluded directory. It decides from the top down.
func withParents(decide decider) matcher {
	return func(name string, isDirectory bool) bool {
		for end := range len(name) {
			if name[end] == '/' {
				if isExcluded, _ := decide(name[:end], true); isExcluded {
					return true
				}
			}
		}
		if name == "." {
			return false
		}
		isExcluded, _ := decide(name, isDirectory)
		return isExcluded
	}
}

// match reports whether the path, or a directory above it, is excluded.
func (p patterns) match(name string, isDirectory bool) bool {
	return !p.isEmpty() && withParents(p.decide)(name, isDirectory)
}

func (p patterns) isEmpty() bool { return len(p.literals)+len(p.wildcards) == 0 }

// decide applies the last pattern that matches the path itself.
func (p patterns) decide(name string, isDirectory bool) (isExcluded, isMatched bool) {
	var last pattern
	applies := func(rule pattern) bool {
		return rule.position > last.position && (isDirectory || !rule.isDirectoryOnly)
	}
	for _, key := range [...]string{path.Base(name), "/" + name} {
		for _, rule := range p.literals[key] {
			if applies(rule) {
				last = rule
			}
		}
	}
	for _, rule := range slices.Backward(p.wildcards) {
		if applies(rule) && rule.expression.MatchString(name) {
			last = rule
			break
		}
	}
	return last.position > 0 && !last.isNegated, last.position > 0
}
