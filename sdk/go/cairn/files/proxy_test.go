package files

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Go reads the variables once, so this must be the package's first test that makes a request.
func TestProxyVariables(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
		response.WriteHeader(http.StatusProxyAuthRequired)
	}))
	defer proxy.Close()
	host := proxy.Listener.Addr().String()
	for name, value := range map[string]string{"HTTP_PROXY": "http://me:secret@" + host, "NO_PROXY": "direct.test"} {
		t.Setenv(name, value)
		t.Setenv(strings.ToLower(name), value)
	}
	for _, direct := range []string{"127.1.2.3", "[::1]", "LOCALHOST", "a.localhost.", "a.direct.test"} {
		if found, _ := proxyFor(httptest.NewRequest("GET", "http://"+direct+":9000/", nil)); found != nil {
			t.Errorf("%s has a proxy", direct)
		}
	}
	if found, _ := proxyFor(httptest.NewRequest("GET", "http://cairn.test/", nil)); found == nil {
		t.Fatal("cairn.test has no proxy")
	}

	client, err := NewClient(Config{MasterAddr: []string{"cairn.test:9000"}, RetryCount: -1})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []error{ErrInvalidParameter, ErrConnectionRefused} {
		_, err := client.GetFileInfo(context.Background(), "f_0123456789ab")
		if !errors.Is(err, want) || !strings.Contains(err.Error(), "proxy "+host) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want %v with the proxy's host", err, want)
		}
		proxy.Close()
		client.Close()
	}
}
