package cairn

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

func TestConnectReadsTheEnvironment(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(writer http.ResponseWriter, request *http.Request) {
		writer.WriteHeader(http.StatusInsufficientStorage)
		fmt.Fprintf(writer, `{"code": 4003, "message": %q}`, request.Header.Get("Authorization"))
	}))
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	t.Setenv("CAIRN_SERVER", server.URL+", "+server.URL)
	t.Setenv("CAIRN_TOKEN", "secret")
	t.Setenv("CAIRN_CA", ca)
	if _, err := Connect(""); CodeOf(err) != CodeInvalidArgument {
		t.Errorf("without the CA's file: got %v", err)
	}
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(ca, bundle, 0o600); err != nil {
		t.Fatal(err)
	}
	for want, config := range map[string]Config{"Bearer secret": {}, "Bearer own": {Token: "own"}, "Basic": {Username: "ann"}} {
		config.ConnectTimeout = time.Minute
		client, err := ConnectWith("", config)
		if err == nil {
			_, err = client.Upload(context.Background(), "name", nil)
		}
		if CodeOf(err) != CodeNoSpace || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want no_space with %q", err, want)
		}
	}
}

func TestCodesOfTheReference(t *testing.T) {
	reference, _ := os.ReadFile("../../../docs/reference/errors.md")
	constants, _ := os.ReadFile("code.go")
	rows := regexp.MustCompile(`(?m)^\| .(\w+). \|.*\| \d{3} \|`).FindAllStringSubmatch(string(reference), -1)
	if len(rows) == 0 {
		t.Fatal("the reference has no codes")
	}
	for _, row := range rows {
		code := row[1]
		if CodeOf(bridge.NamedError(code, "")) != Code(code) || !strings.Contains(string(constants), `"`+code+`"`) {
			t.Errorf("%s is missing", code)
		}
	}
}
