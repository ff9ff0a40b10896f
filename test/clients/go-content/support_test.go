package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

var ctx = context.Background()

// fixture is a client behind a proxy that counts the bytes of bodies, and can change responses.
type fixture struct {
	*cairn.Store
	files   *client.Client
	traffic atomic.Int64
	change  atomic.Pointer[func(path string, body []byte) []byte]
}

func connect(t *testing.T, configure ...func(*client.Config)) *fixture {
	f := new(fixture)
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(os.Getenv("CAIRN_SERVER"))))
	proxy.ModifyResponse = func(response *http.Response) error {
		if strings.HasSuffix(response.Request.URL.Path, "/HoldParts") {
			return nil
		}
		body, err := io.ReadAll(response.Body)
		f.traffic.Add(int64(len(body)))
		if change := f.change.Load(); change != nil {
			body = (*change)(response.Request.URL.Path, body)
			if response.ContentLength == 0 {
				response.Header.Del("Content-Length")
			}
		}
		response.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	server := httptest.NewServer(http.HandlerFunc(func(writer http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		f.traffic.Add(int64(len(body)))
		request = request.Clone(request.Context())
		request.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(writer, request)
	}))
	t.Cleanup(server.Close)
	config := configOf(server.URL)
	for _, apply := range configure {
		apply(&config)
	}
	f.files = must(client.NewClient(config))
	f.Store = cairn.NewStore(f.files)
	return f
}

func (f *fixture) changeResponses(pathPart string, change func([]byte) []byte) {
	filtered := func(path string, body []byte) []byte {
		if strings.Contains(path, pathPart) {
			return change(body)
		}
		return body
	}
	f.change.Store(&filtered)
}

// noise returns incompressible bytes that depend on the test's name and the size.
func noise(t *testing.T, size int) (content []byte) {
	for block := sha256.Sum256(fmt.Append(nil, t.Name(), size)); len(content) < size; block = sha256.Sum256(block[:]) {
		content = append(content, block[:]...)
	}
	return content[:size]
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %.300s, want %.300s", fmt.Sprint(got), fmt.Sprint(want))
	}
}

func failsWith(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func collect[T any](items iter.Seq2[T, error]) (all []T) {
	for item, err := range items {
		all = append(all, must(item, err))
	}
	return all
}

// texts maps the paths of regular files to their contents.
type texts = map[string]string

func directoryOf(t *testing.T, files texts) string {
	directory := t.TempDir()
	for name, text := range files {
		check(os.MkdirAll(filepath.Join(directory, path.Dir(name)), 0o755))
		check(os.WriteFile(filepath.Join(directory, name), []byte(text), 0o644))
	}
	return directory
}

// textsOf omits the directory's record.
func textsOf(directory string) texts {
	files := texts{}
	check(fs.WalkDir(os.DirFS(directory), ".", func(name string, entry fs.DirEntry, err error) error {
		if name == ".cairn" {
			return fs.SkipDir
		} else if must(entry, err).Type().IsRegular() {
			files[name] = string(must(os.ReadFile(filepath.Join(directory, name))))
		}
		return nil
	}))
	return files
}
