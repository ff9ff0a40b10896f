package files

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"
)

func TestClosedBodyEndsCleanlyOnlyIfAllWasSent(t *testing.T) {
	for read, want := range map[int]error{4: io.EOF, 3: io.ErrClosedPipe} {
		_, watch := newIdleTimer(context.Background(), time.Hour)
		body := &sentBody{content: strings.NewReader("body"), watch: watch, left: 4}
		if _, err := io.ReadFull(body, make([]byte, read)); err != nil {
			t.Fatal(err)
		}
		_ = body.Close()
		if _, err := body.Read(make([]byte, 1)); err != want {
			t.Errorf("after %d bytes: got %v, want %v", read, err, want)
		}
		watch.end()
	}
}
