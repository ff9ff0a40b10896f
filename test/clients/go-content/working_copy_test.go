package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func reasonOf(err error) string {
	if failure, isCairn := errors.AsType[*cairn.Error](err); isCairn {
		return failure.Reason
	}
	return fmt.Sprint(err)
}

func edit(directory, name, text string) { check(os.WriteFile(directory+"/"+name, []byte(text), 0o644)) }

// publish stores the next version of the test's name from another directory.
func (f *fixture) publish(t *testing.T, files texts) cairn.Tree {
	return must(f.Sync(ctx, directoryOf(t, files), cairn.SyncOptions{Name: t.Name(), Replace: true}))
}

// fetch checks out the latest version of the test's name by its hash.
func (f *fixture) fetch(t *testing.T, directory string, options cairn.CheckoutOptions) error {
	return f.Checkout(ctx, must(f.FindTree(ctx, t.Name())).Hash, directory, options)
}

func TestTwoEditsOfOneFolder(t *testing.T) {
	f, ann, bob, eve := connect(t), t.TempDir(), t.TempDir(), t.TempDir()
	f.publish(t, texts{"d/a": "1", "d/b": "1", "e/c": "1"})
	writer := connect(t, func(config *client.Config) {
		config.Username, config.Password, config.Token = "", "", os.Getenv("WRITE_TOKEN")
	})
	sync := func(directory, into string, replace bool) error {
		return errorOf(writer.Sync(ctx, directory, cairn.SyncOptions{Name: t.Name(), Into: into, Replace: replace}))
	}
	for directory, folder := range map[string]string{ann: "d", bob: "d", eve: "e"} {
		check(f.fetch(t, directory, cairn.CheckoutOptions{Path: folder}))
	}
	edit(eve, "c", "eve")
	edit(bob, "b", "bob")
	check(sync(eve, "e", false))
	for _, text := range []string{"first", "ann"} {
		edit(ann, "a", text)
		check(sync(ann, "d", false))
	}
	for _, into := range []string{"d", "e", ""} {
		equal(t, reasonOf(sync(bob, into, false)), cairn.ReasonUnseenChanges)
	}
	all := t.TempDir()
	check(f.fetch(t, all, cairn.CheckoutOptions{}))
	equal(t, textsOf(all), texts{"d/a": "ann", "d/b": "1", "e/c": "eve"})
	check(sync(bob, "d", true))
	check(f.fetch(t, all, cairn.CheckoutOptions{}))
	equal(t, textsOf(all), texts{"d/a": "1", "d/b": "bob", "e/c": "eve"})
}

func TestAWholeSyncNeitherDropsAnEditNorShrinks(t *testing.T) {
	f, job, options := connect(t), directoryOf(t, texts{"a": "1"}), cairn.SyncOptions{Name: t.Name()}
	must(f.Sync(ctx, job, options))
	must(f.Sync(ctx, directoryOf(t, texts{"b": "1"}), cairn.SyncOptions{Name: t.Name(), Into: "d"}))
	equal(t, reasonOf(errorOf(f.Sync(ctx, job, options))), cairn.ReasonUnseenChanges)
	// A directory that has stored an equal version has seen the edit.
	equalCopy := directoryOf(t, texts{"a": "1", "d/b": "1"})
	must(f.Sync(ctx, equalCopy, options))
	edit(equalCopy, "a", "2")
	must(f.Sync(ctx, equalCopy, options))
	check(errors.Join(os.Remove(equalCopy+"/a"), os.RemoveAll(equalCopy+"/d")))
	equal(t, reasonOf(errorOf(f.Sync(ctx, equalCopy, options))), cairn.ReasonShrinks)
	options.Replace = true
	equal(t, must(f.Sync(ctx, equalCopy, options)).EntryCount, 0)
}

func TestAnInterruptedCheckoutLeavesNoLocalEdits(t *testing.T) {
	f, directory := connect(t), t.TempDir()
	f.publish(t, texts{"a": "1", "gone": "1"})
	check(f.fetch(t, directory, cairn.CheckoutOptions{}))
	second := directoryOf(t, texts{"a": string(noise(t, 1000))})
	check(os.Symlink("a", second+"/link"))
	must(f.Sync(ctx, second, cairn.SyncOptions{Name: t.Name()}))
	f.changeResponses("BatchRead", func(body []byte) []byte { body[len(body)/2] ^= 1; return body })
	equal(t, f.fetch(t, directory, cairn.CheckoutOptions{}) != nil, true)
	must(os.Readlink(directory + "/link"))
	f.change.Store(nil)
	equal(t, reasonOf(errorOf(f.Sync(ctx, directory, cairn.SyncOptions{Name: t.Name()}))), cairn.ReasonUnseenChanges)
	f.publish(t, texts{"a": "3"})
	check(f.fetch(t, directory, cairn.CheckoutOptions{}))
	equal(t, entriesOf(directory), entries{"a": "644 3"})
}

func TestAConflictKeepsItsOldBase(t *testing.T) {
	f, directory := connect(t), t.TempDir()
	f.publish(t, texts{"a": "1", "b": "1", "gone": "1"})
	check(f.fetch(t, directory, cairn.CheckoutOptions{}))
	f.publish(t, texts{"a": "2", "b": "2"})
	edit(directory, "a", "mine")
	equal(t, f.fetch(t, directory, cairn.CheckoutOptions{}), error(&cairn.ConflictError{Paths: []string{"a"}}))
	equal(t, reasonOf(errorOf(f.Sync(ctx, directory, cairn.SyncOptions{Name: t.Name()}))), cairn.ReasonUnseenChanges)
	edit(directory, "a", "1")
	check(f.fetch(t, directory, cairn.CheckoutOptions{}))
	equal(t, textsOf(directory), texts{"a": "2", "b": "2"})
}

func TestTheOnlyCopyOfALostVersionStays(t *testing.T) {
	f, directory := connect(t), directoryOf(t, texts{"a": "1", "only": "copy"})
	f.publish(t, texts{"a": "1"})
	must(f.Sync(ctx, directory, cairn.SyncOptions{Name: t.Name()}))
	requestAsAdmin(t, "POST", "/cairn.v1.TreeService/DeleteNamedTree", fmt.Appendf(nil, `{"name":"%s@2"}`, t.Name()))
	check(f.fetch(t, directory, cairn.CheckoutOptions{}))
	equal(t, textsOf(directory), texts{"a": "1", "only": "copy"})
}

func TestACheckoutPreservesWhatTheDirectorysSyncLeftOut(t *testing.T) {
	f, directory := connect(t), directoryOf(t, texts{"a": "1", ".env": "secret", "own": "mine"})
	must(f.Sync(ctx, directory, cairn.SyncOptions{Ignore: []string{".env"}, Exclude: func(name string) bool { return name == "own" }}))
	f.publish(t, texts{"b": "1"})
	check(f.fetch(t, directory, cairn.CheckoutOptions{Delete: true}))
	equal(t, textsOf(directory), texts{"b": "1", ".env": "secret", "own": "mine"})
}

func TestASyncSucceedsWithoutItsRecordButNotWithADamagedOne(t *testing.T) {
	f, warnings := connect(t), ""
	options := cairn.SyncOptions{Name: t.Name(), OnWarning: func(message string) { warnings += message }}
	must(f.Sync(ctx, directoryOf(t, texts{".cairn": "a file"}), options))
	equal(t, strings.Contains(warnings, "cannot record"), true)
	damaged := directoryOf(t, texts{".cairn/base": `{"format":2,"folder":""}` + "\n", "a": ""})
	equal(t, cairn.CodeOf(errorOf(f.Sync(ctx, damaged, options))), cairn.CodeFailedPrecondition)
}

func TestANamedSyncAndLinkOptionsNeedACurrentServer(t *testing.T) {
	f, directory, options := connect(t), directoryOf(t, texts{"a": ""}), cairn.SyncOptions{Name: t.Name()}
	// An unknown field takes the place of the release.
	withoutRelease := func(body []byte) []byte { body[strings.LastIndexByte(string(body), 2<<3|2)] = 9<<3 | 2; return body }
	f.changeResponses("GetTime", withoutRelease)
	equal(t, reasonOf(errorOf(f.Sync(ctx, directory, options))), cairn.ReasonOldServer)
	equal(t, reasonOf(errorOf(f.FileLinkWith(ctx, "a", time.Hour, cairn.FileLinkOptions{Inline: true}))), cairn.ReasonOldServer)
	equal(t, reasonOf(errorOf(f.FileUploadLink(ctx, cairn.UploadTerms{Name: "a"}, time.Hour))), cairn.ReasonOldServer)
	must(f.Sync(ctx, directory, cairn.SyncOptions{}))
	f.change.Store(nil)
	must(f.Sync(ctx, directory, options))
	f.changeResponses("GetTime", withoutRelease)
	must(f.Sync(ctx, directory, options))
}
