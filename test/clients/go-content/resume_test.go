package main

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func TestCutUploadsResume(t *testing.T) {
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(os.Getenv("CAIRN_SERVER"))))
	var passed atomic.Int64
	// Passes on the messages in the first MiB of each upload, and cuts the connection when the server has taken them.
	server := httptest.NewServer(http.HandlerFunc(func(writer http.ResponseWriter, request *http.Request) {
		body := must(io.ReadAll(request.Body))
		end := len(body)
		if strings.HasSuffix(request.URL.Path, "/Upload") {
			for end = 0; end < min(len(body), 1<<20); {
				end += 5 + int(binary.BigEndian.Uint32(body[end+1:]))
			}
		}
		passed.Add(int64(end))
		request = request.Clone(request.Context())
		request.Body = io.NopCloser(bytes.NewReader(body[:end]))
		if end < len(body) {
			proxy.ServeHTTP(httptest.NewRecorder(), request)
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(writer, request)
	}))
	defer server.Close()
	config := configOf(server.URL)
	config.RetryCount = 1
	store, content := cairn.NewStore(must(client.NewClient(config))), noise(t, 4_500_000)
	digest := must(store.Put(ctx, content))
	equal(t, passed.Load() < 4_510_000, true)
	equal(t, must(store.Get(ctx, digest.Hash)), content)
}
