package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
	"github.com/lumeofs/lumeofs-go-sdk/client"
)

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
			want = cairn.NewVersion{Name: name, Version: 3, StoredAt: latest.StoredAt}
		}
		equal(t, result, want)
	}
}

func TestAVersionIsRestrictedAndReportsItsRemovals(t *testing.T) {
	f, name := connect(t), t.Name()
	first := cairn.SyncOptions{Name: name, ExpectedVersion: new(0), Message: "first"}
	equal(t, must(f.Sync(ctx, directoryOf(t, texts{"a": "", "b": "", "d/c": ""}), first)).Message, "first")
	less := directoryOf(t, texts{"a": "", "d/c": ""})
	for _, each := range []cairn.VersionOptions{{ExpectedVersion: new(0)}, {MaxRemoved: new(0)}} {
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
	last := must(f.RemovePath(ctx, name, "d", cairn.VersionOptions{Message: "wrong", ExpectedVersion: new(2)}))
	equal(t, []any{last.Version, last.Message, last.RemovedPaths}, []any{3, "wrong", []string{"d/c"}})
}

func TestCheckoutOfOneFolder(t *testing.T) {
	f, whole, part := connect(t), dataSet(t, texts{"d/1/a": "1", "d/1/old": ""}), t.TempDir()
	check(os.Symlink("a", whole+"/d/1/in"))
	check(os.Symlink("../../a/0", whole+"/d/1/out"))
	first := must(f.Sync(ctx, whole, cairn.SyncOptions{Name: t.Name(), Ignore: []string{"/d/1/own"}}))
	var warnings []string
	f.traffic.Store(0)
	warn := func(message string) { warnings = append(warnings, message) }
	check(f.CheckoutVersion(ctx, first, part, cairn.CheckoutOptions{Path: "d/1", OnWarning: warn}))
	equal(t, f.traffic.Load() < 25_000, true)
	equal(t, warnings, []string{`did not create the link "out", which leads out of the folder`})
	equal(t, must(os.Readlink(part+"/in")), "a")
	failsWith(t, errorOf(os.Lstat(part+"/out")), os.ErrNotExist)
	check(os.Remove(whole + "/d/1/old"))
	check(os.WriteFile(whole+"/d/1/a", []byte("2"), 0o644))
	check(os.WriteFile(part+"/own", nil, 0o644))
	second := must(f.Sync(ctx, whole, cairn.SyncOptions{Name: t.Name()}))
	options := cairn.CheckoutOptions{Path: "d/1", Previous: first.Hash, Delete: true}
	check(f.CheckoutVersion(ctx, second, part, options))
	equal(t, textsOf(part), texts{"a": "2", "own": ""})
	check(f.CheckoutVersion(ctx, second, whole+"/d/1", options))
	must(os.Readlink(whole + "/d/1/out"))
	for name, code := range map[string]cairn.Code{"d/2": cairn.CodeNotFound, "d/1/a": cairn.CodeInvalidArgument} {
		options.Path = name
		equal(t, cairn.CodeOf(f.CheckoutVersion(ctx, second, part, options)), code)
	}
}

func TestHistoryOfAPath(t *testing.T) {
	f, name, whole := connect(t), t.Name(), dataSet(t, texts{"d/1/a": "1"})
	must(f.Sync(ctx, whole, cairn.SyncOptions{Name: name}))
	for _, changed := range []string{"d/1/a", "d/1-/250", "d/10"} {
		check(os.WriteFile(filepath.Join(whole, changed), []byte("y"), 0o644))
		must(f.Sync(ctx, whole, cairn.SyncOptions{Name: name}))
	}
	must(f.RemovePath(ctx, name, "d/1/a", cairn.VersionOptions{}))
	for path, want := range map[string][]int{
		"d": {5, 4, 3, 2, 1}, "d/1": {5, 2, 1}, "d/1-": {3, 1}, "d/1-/25": {1}, "d/10": {4}, "z": {1}, "none": nil,
	} {
		var got []int
		for _, version := range collect(f.PathVersions(ctx, name, path)) {
			got = append(got, version.Version)
		}
		equal(t, fmt.Sprint(path, got), fmt.Sprint(path, want))
	}
}

func TestHistoryBlamesNobodyAfterAGap(t *testing.T) {
	f, name := connect(t), t.Name()
	for i, into := range []string{"a", "b", "a", "c", "a"} {
		job := t.TempDir()
		check(os.WriteFile(filepath.Join(job, "file"), fmt.Append(nil, i), 0o644))
		options := cairn.SyncOptions{Name: name, Into: into}
		options.Message = into
		must(f.Sync(ctx, job, options))
	}
	for _, version := range []int{1, 3} {
		requestAsAdmin(t, "POST", "/cairn.v1.TreeService/DeleteNamedTree", fmt.Appendf(nil, `{"name":"%s@%d"}`, name, version))
	}
	var got []string
	for _, version := range collect(f.PathVersions(ctx, name, "a")) {
		got = append(got, fmt.Sprintf("%d %t %s", version.Version, version.AtOrBefore, version.Message))
	}
	equal(t, strings.Join(got, ","), "5 false a,4 true ,2 true ")
}

func TestIgnoreFiles(t *testing.T) {
	var cases struct {
		IgnoreFiles []struct {
			Name, Own, Top string
			Ignore, Stored []string
			Error          cairn.Code
		}
	}
	check(json.Unmarshal(must(os.ReadFile("checkout-cases.json")), &cases))
	f := connect(t)
	for _, c := range cases.IgnoreFiles {
		files, options := texts{"a": "", "b": "", "d/c": ""}, cairn.SyncOptions{Name: "ignore " + c.Name, Ignore: c.Ignore}
		if c.Own != "" {
			files[".cairnignore"] = c.Own
		}
		if c.Top != "" {
			must(f.Sync(ctx, directoryOf(t, texts{".cairnignore": c.Top}), cairn.SyncOptions{Name: options.Name}))
			options.Into = "f"
		}
		tree, err := f.Sync(ctx, directoryOf(t, files), options)
		var stored []string
		if err == nil {
			for _, entry := range must(f.ReadTree(ctx, tree.Hash)) {
				if name, isInside := strings.CutPrefix(entry.Path, "f/"); isInside || c.Top == "" {
					stored = append(stored, name)
				}
			}
		}
		equal(t, []any{c.Name, cairn.CodeOf(err), stored}, []any{c.Name, c.Error, c.Stored})
	}
}

func TestAVersionDoesNotCopyTheIgnoreFileWhichMustBeText(t *testing.T) {
	sync := func(text string) (cairn.Tree, error) {
		options := cairn.SyncOptions{Name: t.Name(), Ignore: []string{"b"}}
		return connect(t).Sync(ctx, directoryOf(t, texts{".cairnignore": text}), options)
	}
	equal(t, must(sync("# own\n.env\n")).Omissions().Patterns, []string{"b"})
	equal(t, cairn.CodeOf(errorOf(sync("caf\xe9"))), cairn.CodeInvalidArgument)
	equal(t, cairn.CodeOf(errorOf(sync(strings.Repeat("\n", 1<<20+1)))), cairn.CodeTooLarge)
}

func TestAPreviousTreeThatIsGoneNamesTheRemedies(t *testing.T) {
	f := connect(t)
	tree := must(f.Sync(ctx, directoryOf(t, texts{"a": "2"}), cairn.SyncOptions{}))
	err := f.Checkout(ctx, tree.Hash, t.TempDir(), cairn.CheckoutOptions{Previous: cairn.Sum(noise(t, 9)).Hash})
	failsWith(t, err, cairn.ErrNotFound)
	equal(t, strings.Contains(err.Error(), "previous tree is gone") && strings.Contains(err.Error(), "Overwrite"), true)
}
