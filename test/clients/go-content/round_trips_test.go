package main

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

// expectRoundTrips requires at most 20 requests, which bounds the round trips however slow the machine is. It delays
// the responses to eight calls of a method until all are in flight. The first call passes, since it may read nodes.
func (f *fixture) expectRoundTrips(t *testing.T, method string, transfer func()) {
	var requests, calls atomic.Int64
	barrier := make(chan struct{})
	delay := func(path string, body []byte) []byte {
		if requests.Add(1); !strings.HasSuffix(path, method) {
			return body
		}
		if count := calls.Add(1); count == 1+8 {
			close(barrier)
		} else if count > 1 {
			select {
			case <-barrier:
			case <-time.After(3 * time.Minute):
				t.Errorf("fewer than eight calls of %s are concurrent", method)
			}
		}
		return body
	}
	f.change.Store(&delay)
	transfer()
	// The proxy does not report the call that holds the blobs of a sync.
	if requests.Load()+1 > 20 || calls.Load() < 1+8 {
		t.Errorf("%d requests, and %d calls of %s", requests.Load(), calls.Load(), method)
	}
}

func TestRoundTripsOfSyncAndCheckout(t *testing.T) {
	f, files, content := connect(t), texts{}, noise(t, 301<<10)
	for i := range 64 {
		files[fmt.Sprintf("%d/%d", i%4, i)] = string(content[i:][:300<<10])
	}
	source, target := directoryOf(t, files), t.TempDir()
	f.expectRoundTrips(t, "BatchWrite", func() { must(f.Sync(ctx, source, cairn.SyncOptions{Name: "far"})) })
	f.expectRoundTrips(t, "BatchRead", func() {
		check(f.CheckoutVersion(ctx, must(f.FindTree(ctx, "far")), target, cairn.CheckoutOptions{}))
	})
	equal(t, textsOf(target), files)
}
