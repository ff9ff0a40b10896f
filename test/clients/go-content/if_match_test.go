package main

import (
	"bytes"
	"io"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

func TestIfMatch(t *testing.T) {
	f, content := connect(t), noise(t, 600_000)
	stream := func() io.Reader { return io.MultiReader(bytes.NewReader(content)) }
	changes := map[string]func(name, id, tag string) error{
		"delta": func(name, _, tag string) error {
			return errorOf(f.UploadFile(ctx, name, bytes.NewReader(content), cairn.UploadOptions{IfMatch: tag, Resume: true}))
		},
		"stream": func(name, _, tag string) error {
			return errorOf(f.files.UploadFrom(ctx, name, stream(), cairn.UploadOptions{IfMatch: tag, Size: 600_000}))
		},
		"delete": func(_, id, tag string) error { return f.files.DeleteIfMatch(ctx, id, tag) },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			stale := must(f.files.GetFileInfo(ctx, must(f.files.Upload(ctx, t.Name(), []byte("old")))))
			latest := must(f.files.GetFileInfo(ctx, must(f.files.Upload(ctx, t.Name(), content))))
			defer f.files.Delete(ctx, latest.FileID)
			codeFor := func(tag string) cairn.Code { return cairn.CodeOf(change(t.Name(), latest.FileID, tag)) }
			sessions := len(must(f.files.ListUploadSessions(ctx)))
			equal(t, codeFor(stale.ETag()), cairn.CodeFailedPrecondition)
			equal(t, codeFor(cairn.FileInfo{}.ETag()), cairn.CodeInvalidArgument)
			equal(t, must(f.files.GetFileInfo(ctx, latest.FileID)), latest)
			equal(t, len(must(f.files.ListUploadSessions(ctx))), sessions)
			check(change(t.Name(), latest.FileID, latest.Manifest))
		})
	}
	_, err := f.files.UploadFrom(ctx, "no size", stream(), cairn.UploadOptions{IfMatch: "*"})
	equal(t, cairn.CodeOf(err), cairn.CodeInvalidArgument)
}
