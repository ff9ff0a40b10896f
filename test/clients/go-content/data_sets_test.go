package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

func count(value int) *int { return &value }

// dataSet adds folders around d/1, which fill many nodes.
func dataSet(t *testing.T, files texts) string {
	for _, folder := range []string{"a", "d/1-", "z"} {
		for i := range 500 {
			files[fmt.Sprint(folder, "/", i)] = "x"
		}
	}
	return directoryOf(t, files)
}

func TestIntoGivesTheTreeOfAWholeSync(t *testing.T) {
	f := connect(t)
	writer := connect(t, func(config *client.Config) {
		config.Username, config.Password, config.Token = "", "", os.Getenv("WRITE_TOKEN")
	})
	for name, job := range map[string]*fixture{"into": f, "into-blind": writer} {
		whole := dataSet(t, texts{"d/1/old": "old"})
		must(f.Sync(ctx, whole, cairn.SyncOptions{Name: name}))
		folder := filepath.Join(whole, "d/1")
		check(os.Rename(folder+"/old", folder+"/new"))
		check(os.Symlink("../../a/0", folder+"/link"))
		check(os.Mkdir(whole+"/e", 0o755))
		must(job.Sync(ctx, whole+"/e", cairn.SyncOptions{Name: name, Into: "e"}))
		result := must(job.SyncVersion(ctx, folder, cairn.SyncOptions{Name: name, Into: "d/1", Message: "why"}))
		_, err := job.Sync(ctx, folder, cairn.SyncOptions{Name: name, Into: "shallow"})
		equal(t, cairn.CodeOf(err), cairn.CodeInvalidArgument)
		latest := must(f.FindTree(ctx, name))
		equal(t, latest.Hash, must(f.Sync(ctx, whole, cairn.SyncOptions{})).Hash)
		equal(t, latest.Message, "why")
		want := cairn.NewVersion{Tree: latest, Removed: 1, RemovedPaths: []string{"d/1/old"}}
		if job == writer {
			want = cairn.NewVersion{Tree: cairn.Tree{Name: name, Version: 3, StoredAt: latest.StoredAt}}
		}
		equal(t, result, want)
	}
}

func TestAVersionIsRestrictedAndReportsItsRemovals(t *testing.T) {
	f, name := connect(t), t.Name()
	first := cairn.SyncOptions{Name: name, ExpectedVersion: count(0), Message: "first"}
	equal(t, must(f.Sync(ctx, directoryOf(t, texts{"a": "", "b": "", "d/c": ""}), first)).Message, "first")
	less := directoryOf(t, texts{"a": "", "d/c": ""})
	for _, each := range []cairn.VersionOptions{{ExpectedVersion: count(0)}, {MaxRemoved: count(0)}} {
		equal(t, cairn.CodeOf(errorOf(f.RemovePath(ctx, name, "d", each))), cairn.CodeFailedPrecondition)
		options := cairn.SyncOptions{ExpectedVersion: each.ExpectedVersion, MaxRemoved: each.MaxRemoved}
		equal(t, cairn.CodeOf(errorOf(f.Sync(ctx, less, options))), cairn.CodeInvalidArgument)
		options.Name = name
		equal(t, cairn.CodeOf(errorOf(f.Sync(ctx, less, options))), cairn.CodeFailedPrecondition)
	}
	for _, wrong := range []cairn.SyncOptions{{Name: name, Into: "../a"}, {Name: name, Message: strings.Repeat("x", 4097)}} {
		equal(t, cairn.CodeOf(errorOf(f.Sync(ctx, less, wrong))), cairn.CodeInvalidArgument)
	}
	equal(t, must(f.SyncVersion(ctx, less, cairn.SyncOptions{Name: name})).RemovedPaths, []string{"b"})
	last := must(f.RemovePath(ctx, name, "d", cairn.VersionOptions{Message: "wrong", ExpectedVersion: count(2)}))
	equal(t, []any{last.Version, last.Message, last.RemovedPaths}, []any{3, "wrong", []string{"d/c"}})
}
