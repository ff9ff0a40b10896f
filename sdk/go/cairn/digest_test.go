package cairn

import "testing"

func TestParseHashWithSize(t *testing.T) {
	want := Sum([]byte("x")).Hash
	for suffix, isValid := range map[string]bool{"": true, " 1": true, " ": false, " -1": false, " 1 1": false, "1": false} {
		if got, err := ParseHash(want.String() + suffix); (err == nil) != isValid || (got == want) != isValid {
			t.Errorf("suffix %q: got %v, %v", suffix, got, err)
		}
	}
}
