package cairn

import (
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestSharedPatterns(t *testing.T) {
	var cases struct {
		Patterns []struct{ Patterns, Excluded, Included []string }
	}
	text, err := os.ReadFile("../../checkout-cases.json")
	if err = cmp.Or(err, json.Unmarshal(text, &cases)); err != nil || len(cases.Patterns) == 0 {
		t.Fatal("no cases:", err)
	}
	for _, c := range cases.Patterns {
		for _, name := range slices.Concat(c.Excluded, c.Included) {
			if got := compilePatterns(c.Patterns).match(strings.CutSuffix(name, "/")); got != slices.Contains(c.Excluded, name) {
				t.Errorf("%q excludes %q: got %v", c.Patterns, name, got)
			}
		}
	}
}
