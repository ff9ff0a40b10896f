package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// mockServer accepts every call, and ignores its restrictions. Without a release, it has no description.
type mockServer struct {
	release        atomic.Value
	checks, others atomic.Int64
}

func (m *mockServer) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	_, _ = io.Copy(io.Discard, request.Body)
	if request.URL.Path != "/api/v1/openapi.json" {
		if request.Method != http.MethodGet {
			m.others.Add(1)
		}
		fmt.Fprint(response, `{"data":{"file_id":"f_1"}}`)
		return
	}
	m.checks.Add(1)
	if release := m.release.Load(); release != "" {
		fmt.Fprintf(response, `{"info":{"version":%q}}`, release)
	} else {
		http.Error(response, `{"code":1002}`, http.StatusNotFound)
	}
}

func startMock(t *testing.T, release string) (*mockServer, *Client) {
	mock := new(mockServer)
	mock.release.Store(release)
	server := httptest.NewServer(mock)
	t.Cleanup(server.Close)
	client, err := NewClient(Config{MasterAddr: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	return mock, client
}

func TestARestrictionNeedsACurrentServer(t *testing.T) {
	ctx := context.Background()
	for name, change := range map[string]func(*Client) error{
		"delete": func(c *Client) error { return c.DeleteIfMatch(ctx, "f_1", "*") },
		"upload": func(c *Client) error {
			_, err := c.UploadFrom(ctx, "a", strings.NewReader("a"), UploadOptions{IfMatch: "*"})
			return err
		},
		"copy": func(c *Client) error {
			_, err := c.Copy(ctx, "f_1", "b", CopyOptions{IfMatch: "*"})
			return err
		},
		"complete": func(c *Client) error {
			_, err := c.session(ctx, sessionState{UploadID: "u_1"}, "").CompleteIfMatch("*")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			mock, client := startMock(t, "")
			for _, release := range []string{"", "0.9.0", "0.11.0"} {
				mock.release.Store(release)
				refusal, isOurs := errors.AsType[*Error](change(client))
				if !isOurs || refusal.Reason != "old_server" || mock.others.Load() != 0 {
					t.Fatalf("%q: got %v, and %d changes", release, refusal, mock.others.Load())
				}
				if !strings.Contains(refusal.Message, release) || !strings.Contains(refusal.Message, releaseMin) {
					t.Errorf("%q does not name both releases", refusal.Message)
				}
			}
			mock.release.Store("1.0.0-rc.1")
			if err := errors.Join(change(client), change(client)); err != nil || mock.checks.Load() != 4 {
				t.Errorf("got %v, after %d checks", err, mock.checks.Load())
			}
		})
	}
}

func TestOtherCallsMakeNoCheck(t *testing.T) {
	ctx := context.Background()
	mock, client := startMock(t, "0.11.0")
	_, uploadErr := client.UploadFrom(ctx, "a", strings.NewReader("a"), UploadOptions{})
	_, copyErr := client.Copy(ctx, "f_1", "b", CopyOptions{})
	if err := errors.Join(uploadErr, copyErr, client.Delete(ctx, "f_1")); err != nil || mock.checks.Load() != 0 {
		t.Errorf("got %v, after %d checks", err, mock.checks.Load())
	}
}

func TestAListingWithoutItsCursorFails(t *testing.T) {
	_, client := startMock(t, releaseMin)
	if _, err := client.FindFile(context.Background(), "a"); !errors.Is(err, ErrInternal) {
		t.Errorf("got %v", err)
	}
}
