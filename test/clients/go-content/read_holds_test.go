package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

func collectGarbage() {
	url := os.Getenv("CAIRN_SERVER") + "/cairn.v1.RetentionService/CollectParts"
	request := must(http.NewRequest("POST", url, bytes.NewReader(make([]byte, 5))))
	request.SetBasicAuth("root", os.Getenv("CAIRN_PASSWORD"))
	request.Header.Set("Content-Type", "application/connect+proto")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	must(io.ReadAll(response.Body))
}

func TestCheckoutOfADeletedTree(t *testing.T) {
	f, files, target := connect(t), texts{"a": "read while deleted"}, t.TempDir()
	tree := must(f.Sync(ctx, directoryOf(t, files), cairn.SyncOptions{Name: "deleted"}))
	remove := sync.OnceValue(func() bool {
		requestAsAdmin(t, "POST", "/cairn.v1.TreeService/DeleteNamedTree", []byte(`{"name": "deleted"}`))
		collectGarbage()
		return false
	})
	check(f.CheckoutVersion(ctx, tree, target, cairn.CheckoutOptions{Exclude: func(string) bool { return remove() }}))
	equal(t, textsOf(target), files)
	collectGarbage()
	failsWith(t, errorOf(f.ReadTree(ctx, tree.Hash)), cairn.ErrNotFound)
}

func TestEvictedTree(t *testing.T) {
	f, source := connect(t), directoryOf(t, texts{"a": "a", "d/b": "soon evicted"})
	tree := must(f.Sync(ctx, source, cairn.SyncOptions{}))
	hash := cairn.Sum([]byte("soon evicted")).Hash
	evict := sync.OnceFunc(func() { requestAsAdmin(t, "DELETE", fmt.Sprintf("/blobs/%x", hash[:]), nil) })
	// The response of a cache has the end of a lease.
	f.changeResponses("ExtendLease", func([]byte) []byte { evict(); return []byte{0x10, 1} })
	equal(t, cairn.CodeOf(errorOf(f.Sync(ctx, source, cairn.SyncOptions{}))), cairn.CodeNoSpace)

	target := filepath.Join(t.TempDir(), "copy")
	failsWith(t, f.Checkout(ctx, tree.Hash, target, cairn.CheckoutOptions{}), cairn.ErrNotFound)
	failsWith(t, errorOf(os.Stat(target)), os.ErrNotExist)
	check(f.Checkout(ctx, tree.Hash, target, cairn.CheckoutOptions{Ignore: []string{"d/"}}))
	check(f.Checkout(ctx, tree.Hash, source, cairn.CheckoutOptions{}))
}
