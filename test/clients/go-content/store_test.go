package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func TestBlobsAndRanges(t *testing.T) {
	f := connect(t)
	for _, size := range []int64{0, 1, 1025, 16384, 16385, 65537, 1_200_001} {
		content := noise(t, int(size))
		digest := must(f.Put(ctx, content))
		equal(t, must(f.Stat(ctx, digest.Hash)), digest)
		equal(t, string(must(f.Get(ctx, digest.Hash))), string(content))
		for _, start := range []int64{0, size / 2, size, size + 99999} {
			part := must(f.GetRange(ctx, digest.Hash, cairn.Range{Start: start, Length: 20000}))
			equal(t, string(part), string(content[min(start, size):min(start+20000, size)]))
		}
	}
	failsWith(t, errorOf(f.Get(ctx, cairn.Hash{1})), cairn.ErrNotFound)
	failsWith(t, errorOf(f.Stat(ctx, cairn.Hash{1})), cairn.ErrNotFound)
	failsWith(t, errorOf(f.FindTree(ctx, "absent")), cairn.ErrNotFound)
}

func TestBatches(t *testing.T) {
	f := connect(t)
	contents := [][]byte{nil, noise(t, 9), noise(t, 70000), noise(t, 9)}
	for i := range 4200 {
		contents = append(contents, fmt.Append(nil, t.Name(), i))
	}
	digests, absent := must(f.PutMany(ctx, contents)), cairn.Sum(noise(t, 10))
	equal(t, must(f.FindMissing(ctx, append(digests, absent, absent))), []cairn.Digest{absent})
	var got [][]byte
	for blob, err := range f.GetMany(ctx, append([]cairn.Digest{absent}, digests...)) {
		if blob.Digest == absent {
			failsWith(t, err, cairn.ErrNotFound)
		} else {
			got = append(got, must(blob, err).Content)
		}
	}
	equal(t, slices.EqualFunc(got, contents, bytes.Equal), true)
	equal(t, len(collect(f.Blobs(ctx))) > 4200, true)
}

func TestSmallEditsSendLittle(t *testing.T) {
	f := connect(t, func(config *client.Config) { config.MaxConnections = 1 })
	var like cairn.Hash
	for name, upload := range map[string]func([]byte) (read func() []byte){
		"blob": func(content []byte) func() []byte {
			like = must(f.PutFrom(ctx, bytes.NewReader(content), cairn.PutOptions{Like: like})).Hash
			return func() []byte { return must(f.Get(ctx, like)) }
		},
		"file": func(content []byte) func() []byte {
			id := must(f.UploadFile(ctx, "edited", bytes.NewReader(content), client.UploadOptions{}))
			return func() []byte { return must(f.files.Download(ctx, id)) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			content := noise(t, 8_000_000)
			upload(content)
			content = slices.Insert(content, 3_000_000, []byte("edited")...)
			f.traffic.Store(0)
			read := upload(content)
			percent := 100 * float64(f.traffic.Load()) / float64(len(content))
			t.Logf("%.2f %%", percent)
			equal(t, percent <= 3, true)
			equal(t, read(), content)
		})
	}
}

func TestCompressionAndMissingBase(t *testing.T) {
	f := connect(t, func(config *client.Config) { config.Compression = true })
	for _, count := range []int{600, 12000} {
		content := bytes.Repeat(noise(t, 100), count)
		f.traffic.Store(0)
		digest := must(f.PutFrom(ctx, bytes.NewReader(content), cairn.PutOptions{Like: cairn.Hash{1}}))
		equal(t, f.traffic.Load() < digest.Size/10, true)
		equal(t, must(f.Get(ctx, digest.Hash)), content)
	}
}

func TestPutPromotesBlobsOfNamedTrees(t *testing.T) {
	f, content := connect(t), noise(t, 200_000)
	tree := must(f.Sync(ctx, directoryOf(t, texts{"a": string(content)}), cairn.SyncOptions{Name: "promoted"}))
	equal(t, collect(f.TreeVersions(ctx, "promoted")), []cairn.Tree{tree})
	equal(t, slices.Contains(collect(f.Trees(ctx)), tree), true)
	digests := []cairn.Digest{cairn.Sum(content)}
	equal(t, must(f.FindMissing(ctx, digests)), digests)
	f.traffic.Store(0)
	must(f.Put(ctx, content))
	equal(t, f.traffic.Load() < 10_000, true)
	equal(t, must(f.FindMissing(ctx, digests)), nil)
}

func TestCorruptedResponsesAreRefused(t *testing.T) {
	f, large := connect(t), noise(t, 200_000)
	flip := func(body []byte) []byte { body[len(body)/2] ^= 1; return body }
	hash := must(f.Put(ctx, large)).Hash
	for _, change := range []func([]byte) []byte{
		flip,
		func(body []byte) []byte { clear(body[:8]); return body },
		func(body []byte) []byte { binary.LittleEndian.PutUint64(body, 100); return body },
	} {
		f.changeResponses("/blobs/", change)
		for _, part := range []cairn.Range{{}, {Start: 50000, Length: 10}} {
			var written bytes.Buffer
			failsWith(t, errorOf(f.GetTo(ctx, hash, &written, part)), client.ErrStorage)
			equal(t, bytes.HasPrefix(large[part.Start:], written.Bytes()), true)
		}
	}
	for route, content := range map[string][]byte{"/BatchRead": large[:1000], fmt.Sprintf("%x", hash[:]): large} {
		f.changeResponses(route, flip)
		tree := must(f.Sync(ctx, directoryOf(t, texts{"a": string(content)}), cairn.SyncOptions{}))
		directory := directoryOf(t, texts{"a": "old"})
		failsWith(t, f.Checkout(ctx, tree.Hash, directory, cairn.CheckoutOptions{Overwrite: true}), client.ErrStorage)
		equal(t, textsOf(directory), texts{"a": "old"})
	}
}

func TestFailoverAndInterruptions(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503) }))
	defer down.Close()
	f := connect(t, func(config *client.Config) { config.MasterAddr = slices.Insert(config.MasterAddr, 0, down.URL) })
	content := noise(t, 400_000)
	f.changeResponses("/Upload", func([]byte) []byte { f.change.Store(nil); return nil })
	digest := must(f.Put(ctx, content))
	f.changeResponses("/blobs/", func(body []byte) []byte { return body[:min(len(body), 40000)] })
	equal(t, must(f.Get(ctx, digest.Hash)), content)
	f.changeResponses("/blobs/", func(body []byte) []byte { return body[:100] })
	failsWith(t, errorOf(f.Get(ctx, digest.Hash)), client.ErrNetwork)
}

func TestCheckoutDestroysNothingUnasked(t *testing.T) {
	f, stored := connect(t), texts{"edited": "new", "folder": "new", "linked/a": "new", "plain": "new"}
	tree := must(f.Sync(ctx, directoryOf(t, stored), cairn.SyncOptions{}))
	want := texts{"edited": "own", "folder/a": "own", "extra/a": "own", "extra/.env": "own"}
	directory, outside := directoryOf(t, want), directoryOf(t, texts{"a": "outside"})
	check(os.Symlink(outside, directory+"/linked"))
	check(os.Symlink(outside, directory+"/extra/link"))
	checkout := func(options cairn.CheckoutOptions, wantErr error) {
		t.Helper()
		equal(t, f.Checkout(ctx, tree.Hash, directory, options), wantErr)
		equal(t, textsOf(directory), want)
		equal(t, textsOf(outside), texts{"a": "outside"})
	}
	want["plain"] = "new"
	checkout(cairn.CheckoutOptions{}, &cairn.ConflictError{Paths: []string{"edited", "folder", "linked"}})
	want["edited"], want["linked/a"] = "new", "new"
	checkout(cairn.CheckoutOptions{Overwrite: true}, &cairn.ConflictError{Paths: []string{"folder"}})
	failsWith(t, errorOf(f.Sync(ctx, directory, cairn.SyncOptions{})), client.ErrInvalidParameter)
	stored["extra/.env"] = "own"
	want = stored
	only := func(excluded string) func(string) bool { return func(name string) bool { return name == excluded } }
	checkout(cairn.CheckoutOptions{Overwrite: true, Delete: true, Exclude: only("extra/.env")}, nil)
	checkout(cairn.CheckoutOptions{}, nil)
	equal(t, must(f.Sync(ctx, directory, cairn.SyncOptions{Exclude: only("extra")})), tree)
}

func TestEmptyTree(t *testing.T) {
	f := connect(t)
	tree := must(f.Sync(ctx, t.TempDir(), cairn.SyncOptions{Name: "empty"}))
	equal(t, tree.Hash, cairn.Sum(nil).Hash)
	check(f.Checkout(ctx, tree.Hash, t.TempDir(), cairn.CheckoutOptions{}))
}

func TestNamesAndIterators(t *testing.T) {
	files := connect(t).files
	var batch []client.NamedContent
	for i := range 102 {
		for _, name := range []string{fmt.Sprintf("list/é &%03d", i), "versioned"} {
			batch = append(batch, client.NamedContent{FileName: name, Content: strings.NewReader(fmt.Sprint(i))})
		}
	}
	must(files.UploadBatch(ctx, batch, client.IfExistsVersion))
	equal(t, len(collect(files.Versions(ctx, must(files.FindFile(ctx, "versioned")).FileID))), 102)
	equal(t, len(collect(files.Files(ctx, ""))) > 102, true)
	content := must(files.OpenByName(ctx, "list/é &007", client.DownloadOptions{}))
	defer content.Close()
	equal(t, string(must(io.ReadAll(content))), "7")
	failsWith(t, errorOf(files.FindFile(ctx, "list/")), client.ErrFileNotFound)
	count := 0
	for file, err := range files.Files(ctx, "list/") {
		equal(t, must(file, err).FileName, batch[2*count].FileName)
		// A deletion would shift numbered pages.
		if count++; count == 1 {
			check(files.Delete(ctx, file.FileID))
		}
	}
	equal(t, count, 102)
}

func TestAccountsAndLinks(t *testing.T) {
	f, content := connect(t), noise(t, 100)
	digest, directory := cairn.Sum(content), directoryOf(t, texts{"a": string(content)})
	anonymous := connect(t, func(config *client.Config) { config.Username, config.Password = "", "" })
	reader := connect(t, func(config *client.Config) { config.Username = "ann" })
	failsWith(t, errorOf(anonymous.Get(ctx, digest.Hash)), client.ErrAuthenticationFailed)
	failsWith(t, errorOf(anonymous.Sync(ctx, directory, cairn.SyncOptions{Name: "a"})), client.ErrAuthenticationFailed)
	failsWith(t, errorOf(reader.Put(ctx, content)), client.ErrPermissionDenied)
	failsWith(t, errorOf(reader.Sync(ctx, directory, cairn.SyncOptions{Name: "a"})), client.ErrPermissionDenied)
	fetch := func(method, address string, body []byte) []byte {
		response := must(http.DefaultClient.Do(must(http.NewRequest(method, address, bytes.NewReader(body)))))
		defer response.Body.Close()
		return must(io.ReadAll(response.Body))
	}
	fetch("PUT", must(f.UploadLink(ctx, digest, time.Hour)).URL, content)
	equal(t, must(reader.Get(ctx, digest.Hash)), content)
	equal(t, fetch("GET", must(f.BlobLink(ctx, digest.Hash, time.Hour)).URL, nil), content)
	must(f.files.Upload(ctx, "linked", content))
	equal(t, fetch("GET", must(f.FileLink(ctx, "linked", 0, time.Hour)).URL, nil), content)
	tree := must(f.Sync(ctx, directory, cairn.SyncOptions{}))
	equal(t, fetch("GET", must(f.TreeLink(ctx, tree.Hash, time.Hour)).URL+"a", nil), content)
}
