package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

func TestCopy(t *testing.T) {
	f := connect(t)
	id := must(f.files.UploadFrom(ctx, "original", strings.NewReader("one"), cairn.UploadOptions{ContentType: "a/b"}))
	must(f.files.Upload(ctx, "original", []byte("two")))
	copied := must(f.files.Copy(ctx, id, "copied", cairn.CopyOptions{Version: 1}))
	equal(t, copied.ContentType, "a/b")
	equal(t, must(f.files.ListFiles(ctx, cairn.ListOptions{Prefix: "copied"})), []cairn.FileEntry{copied.FileEntry})
	for code, options := range map[cairn.Code]cairn.CopyOptions{
		cairn.CodeAlreadyExists:      {IfExists: cairn.IfExistsFail},
		cairn.CodeFailedPrecondition: {IfMatch: "other"},
	} {
		equal(t, cairn.CodeOf(errorOf(f.files.Copy(ctx, id, "copied", options))), code)
	}
	equal(t, must(f.files.Download(ctx, copied.FileID)), []byte("one"))
}

func TestFileLinkOptions(t *testing.T) {
	f := connect(t)
	send := func(method string, link cairn.Link, body string) *http.Response {
		response := must(http.DefaultClient.Do(must(http.NewRequest(method, link.URL, strings.NewReader(body)))))
		response.Body.Close()
		return response
	}
	upload := must(f.FileUploadLink(ctx, cairn.UploadTerms{Name: "sent", BytesMax: 2, ContentType: "a/b"}, time.Hour))
	equal(t, send("PUT", upload, "abc").StatusCode, 413)
	equal(t, send("PUT", upload, "ab").StatusCode, 201)
	view := must(f.FileLinkWith(ctx, "sent", time.Hour, cairn.FileLinkOptions{Inline: true, StableFor: time.Minute}))
	header := send("GET", view, "").Header
	equal(t, header.Get("Content-Type"), "a/b")
	equal(t, strings.Contains(header.Get("Cache-Control"), "max-age"), true)
}
