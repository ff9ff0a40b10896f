package main

import (
	"net/http"
	"regexp"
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

func TestCopyKeepsS3Headers(t *testing.T) {
	f := connect(t)
	id := must(f.files.Upload(ctx, "object", []byte("one")))
	const headers = `"s3_headers":{"x-amz-meta-a":"1"}`
	var info string
	f.changeResponses("/info", func(body []byte) []byte {
		info = string(body)
		// The body must keep its length.
		created := regexp.MustCompile(`"created_at":"[^"]*"`).FindString(info)
		return []byte(strings.Replace(info, created, headers+strings.Repeat(" ", len(created)-len(headers)), 1))
	})
	copied := must(f.files.Copy(ctx, id, "copy of object", cairn.CopyOptions{}))
	must(f.files.GetFileInfo(ctx, copied.FileID))
	equal(t, strings.Contains(info, headers), true)
}

func TestPurgeLeavesNoNumbers(t *testing.T) {
	f := connect(t)
	for name, next := range map[string]int{"deleted": 3, "purged": 1} {
		must(f.files.Upload(ctx, name, []byte("one")))
		id := must(f.files.Upload(ctx, name, []byte("two")))
		if name == "purged" {
			check(f.files.Purge(ctx, id))
		} else {
			check(f.files.Delete(ctx, id))
		}
		equal(t, must(f.files.GetFileInfo(ctx, must(f.files.Upload(ctx, name, []byte("three"))))).Version, next)
	}
}

func TestABatchYieldsNoFileThatItCannotVerify(t *testing.T) {
	f := connect(t)
	id := must(f.files.Upload(ctx, t.Name(), []byte("one")))
	f.changeResponses("/batch/download", func(body []byte) []byte {
		return []byte(strings.Replace(string(body), "ETag:", "Else:", 1))
	})
	var codes []cairn.Code
	for _, err := range f.files.DownloadBatch(ctx, []string{id, id}) {
		codes = append(codes, cairn.CodeOf(err))
	}
	equal(t, codes, []cairn.Code{cairn.CodeCorrupt, cairn.CodeOf(nil)})
}
