package files

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// sendOnce makes a call that is not idempotent, with a healthy server as the second address.
func sendOnce(t *testing.T, first string) error {
	healthy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer healthy.Close()
	client, err := NewClient(Config{MasterAddr: []string{first, healthy.URL}, ConnectTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	response, err := client.calls.do(context.Background(), call{method: http.MethodPost, path: "/", isOnce: true})
	if err == nil {
		response.Body.Close()
	}
	return err
}

func TestFrozenServerIsLeft(t *testing.T) {
	// The kernel accepts the connection, and nothing responds to the handshake.
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	if err := sendOnce(t, "https://"+frozen.Addr().String()); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAnUnstartedCallIsSentAgain(t *testing.T) {
	for reason, movesOn := range map[string]bool{"not_started": true, "": false} {
		cutOff := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
			response.Header().Set("Cairn-Error-Reason", reason)
			response.WriteHeader(http.StatusServiceUnavailable)
			response.Write([]byte(`{"code":3001,"message":"no leader"}`))
		}))
		defer cutOff.Close()
		if err := sendOnce(t, cutOff.URL); (err == nil) != movesOn {
			t.Errorf("with the reason %q: %v", reason, err)
		}
	}
}
