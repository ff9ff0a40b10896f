package cairn

import (
	"strings"
	"testing"
)

func TestConflictNamesItsRemedy(t *testing.T) {
	if err := (&ConflictError{Paths: []string{"a"}}); !strings.Contains(err.Error(), "Overwrite") {
		t.Error(err)
	}
}
