package cairn

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// patterns are the rules of a .gitignore file at the root of a directory.
type patterns []pattern

type pattern struct {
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
func compilePatterns(lines []string) (compiled patterns) {
	for _, line := range rulesOf(lines) {
		line, isNegated := strings.CutPrefix(line, "!")
		if strings.HasPrefix(line, "./") {
			line = "/" + strings.TrimLeft(line[1:], "/")
		}
		tokens := globToken.FindAllString(line, -1)
		for len(tokens) > 0 && strings.Contains(" \r\n", tokens[len(tokens)-1]) {
			tokens = tokens[:len(tokens)-1]
		}
		isDirectoryOnly := len(tokens) > 0 && tokens[len(tokens)-1] == "/"
		if isDirectoryOnly {
			tokens = tokens[:len(tokens)-1]
		}
		if expression, err := regexp.Compile(translateGlob(tokens)); err == nil && !slices.Contains(tokens, "[") {
			compiled = append(compiled, pattern{expression, isNegated, isDirectoryOnly})
		}
	}
	return compiled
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
		switch isGlobstar := token == "**" && (i == 0 || tokens[i-1] == "/"); {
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

// match reports whether the path, or a directory above it, is excluded. For each, the last matching pattern decides.
func (p patterns) match(name string, isDirectory bool) bool {
	if len(p) == 0 || name == "." {
		return false
	}
	isExcluded, _ := p.decide(name, isDirectory)
	return isExcluded || p.match(path.Dir(name), true)
}

// decide applies the last pattern that matches the path itself.
func (p patterns) decide(name string, isDirectory bool) (isExcluded, isMatched bool) {
	for _, rule := range slices.Backward(p) {
		if (isDirectory || !rule.isDirectoryOnly) && rule.expression.MatchString(name) {
			return !rule.isNegated, true
		}
	}
	return false, false
}
