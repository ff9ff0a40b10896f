package main

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

func TestNamesStandForIDs(t *testing.T) {
	c := must(cairn.ConnectWith("", configOf()))
	must(c.Upload(ctx, "by/name", []byte("one")))
	id := must(c.Upload(ctx, "by/name", []byte("two")))
	equal(t, cairn.CodeOf(connect(t).files.Delete(ctx, "by/name")), cairn.CodeNotFound)
	equal(t, string(must(c.Download(ctx, "by/name"))), "two")
	equal(t, must(c.RestoreVersion(ctx, "by/name", 1)), must(c.GetFileInfo(ctx, "by/name")))
	equal(t, collect(c.Versions(ctx, "by/name")), must(c.ListVersions(ctx, "by/name", cairn.ListOptions{})))
	check(c.Delete(ctx, "by/name"))
	equal(t, cairn.CodeOf(errorOf(c.Download(ctx, id))), cairn.CodeNotFound)
}

func TestCodesOfFiles(t *testing.T) {
	f := connect(t)
	id := must(f.files.Upload(ctx, "codes", []byte("content")))
	f.changeResponses(id, func(body []byte) []byte { return []byte(strings.Replace(string(body), "content", "damaged", 1)) })
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	exclusive := cairn.UploadOptions{IfExists: cairn.IfExistsFail}
	for code, err := range map[cairn.Code]error{
		cairn.CodeAlreadyExists: errorOf(f.files.UploadFrom(ctx, "codes", strings.NewReader(""), exclusive)),
		cairn.CodeOutOfRange:    errorOf(f.files.Open(ctx, id, cairn.DownloadOptions{Start: 100})),
		cairn.CodeCorrupt:       errorOf(f.files.Download(ctx, id)),
		cairn.CodeCanceled:      errorOf(f.files.Download(canceled, id)),
		"":                      os.ErrNotExist,
	} {
		equal(t, cairn.CodeOf(err), code)
	}
}
