package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func TestLostContentIsNotAbsent(t *testing.T) {
	f := connect(t)
	for _, size := range []int{10, 2_000_000} {
		content := noise(t, size)
		tree := must(f.Sync(ctx, directoryOf(t, texts{"a": string(content)}), cairn.SyncOptions{}))
		hash := cairn.Sum(content).Hash
		url := fmt.Sprintf("%s/blobs/%x", os.Getenv("CAIRN_SERVER"), hash[:])
		request := must(http.NewRequest(http.MethodDelete, url, nil))
		request.SetBasicAuth("root", os.Getenv("CAIRN_PASSWORD"))
		check(must(http.DefaultClient.Do(request)).Body.Close())

		err := f.Checkout(ctx, tree.Hash, t.TempDir(), cairn.CheckoutOptions{})
		failsWith(t, err, client.ErrStorage)
		var lost *client.Error
		equal(t, errors.As(err, &lost) && lost.Reason == client.ReasonContentLost, true)
	}
}

func TestUploadStoresWhatWasGiven(t *testing.T) {
	f := connect(t)
	sizeless := must(os.Open("/proc/sys/kernel/ostype"))
	defer sizeless.Close()
	id := must(f.files.UploadFrom(ctx, "sizeless", sizeless, client.UploadOptions{}))
	equal(t, must(f.files.Download(ctx, id)), must(os.ReadFile(sizeless.Name())))

	_, err := f.files.UploadFrom(ctx, "longer", strings.NewReader("abc"), client.UploadOptions{Size: 2})
	failsWith(t, err, client.ErrInvalidParameter)
}
