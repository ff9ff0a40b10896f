package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/lumeofs/lumeofs-go-sdk/cairn"
)

// entries describe a directory as sdk/checkout-cases.json does.
type entries map[string]string

func (e entries) create(t *testing.T) string {
	directory := t.TempDir()
	for name, entry := range e {
		name = filepath.Join(directory, name)
		check(os.MkdirAll(filepath.Dir(name), 0o755))
		switch {
		case entry == "directory":
			check(os.Mkdir(name, 0o755))
		case strings.HasPrefix(entry, "-> "):
			check(os.Symlink(entry[3:], name))
		default:
			check(os.WriteFile(name, []byte(entry[4:]), 0o600))
			check(os.Chmod(name, fs.FileMode(must(strconv.ParseUint(entry[:3], 8, 32)))))
		}
	}
	return directory
}

// entriesOf omits the directory's record.
func entriesOf(directory string) entries {
	found := entries{}
	check(filepath.Walk(directory, func(path string, info fs.FileInfo, err error) error {
		switch name := must(filepath.Rel(directory, path)); {
		case name == ".cairn":
			return fs.SkipDir
		case must(info, err).Mode().IsRegular():
			found[name] = fmt.Sprintf("%o %s", info.Mode().Perm(), must(os.ReadFile(path)))
		case !info.IsDir():
			found[name] = "-> " + must(os.Readlink(path))
		case len(must(os.ReadDir(path))) == 0:
			found[name] = "directory"
		}
		return nil
	}))
	return found
}

func requestAsAdmin(t *testing.T, method, path string, body []byte) {
	request := must(http.NewRequest(method, os.Getenv("CAIRN_SERVER")+path, bytes.NewReader(body)))
	request.SetBasicAuth("root", os.Getenv("CAIRN_PASSWORD"))
	request.Header.Set("Content-Type", "application/json")
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	equal(t, response.StatusCode/100, 2)
}

func TestSharedCheckouts(t *testing.T) { runSharedCheckouts(t, false) }

func TestSharedCheckoutsWithPrevious(t *testing.T) { runSharedCheckouts(t, true) }

// runSharedCheckouts gives the previous tree as an option, or else as the directory's record.
func runSharedCheckouts(t *testing.T, byOption bool) {
	var cases struct {
		Checkouts []struct {
			Name, Lost, Warning, PreviousName            string
			Previous, Tree, Before, After                entries
			SyncIgnore, Skipped, Unread, Ignore          []string
			Force, Delete, DeleteExcluded, Export, Fails bool
		}
	}
	check(json.Unmarshal(must(os.ReadFile("checkout-cases.json")), &cases))
	writer := connect(t)
	for _, c := range cases.Checkouts {
		if byOption && (c.Previous == nil || c.PreviousName != "") {
			continue
		}
		t.Run(c.Name, func(t *testing.T) {
			reader, name := cairn.NewStore(writer.files), c.Name
			if c.Lost != "" {
				name = ""
			}
			directory := c.Before.create(t)
			options := cairn.CheckoutOptions{Overwrite: c.Force, Delete: c.Delete, DeleteExcluded: c.DeleteExcluded, Export: c.Export}
			if c.Previous != nil {
				previous := must(writer.Sync(ctx, c.Previous.create(t), cairn.SyncOptions{Name: cmp.Or(c.PreviousName, name)}))
				if earlier := t.TempDir(); byOption {
					options.Previous = previous.Hash
				} else {
					check(writer.CheckoutVersion(ctx, previous, earlier, cairn.CheckoutOptions{}))
					check(os.Rename(earlier+"/.cairn", directory+"/.cairn"))
				}
			}
			syncOptions := cairn.SyncOptions{Name: name, Ignore: c.SyncIgnore}
			if c.Unread != nil {
				// A version that was complete never gets unread paths.
				syncOptions.Name = ""
			}
			tree := must(writer.Sync(ctx, c.Tree.create(t), syncOptions))
			if c.Skipped != nil {
				omissions := map[string]any{"paths": c.Skipped, "unreadPaths": c.Unread, "incomplete": true}
				version := must(json.Marshal(map[string]any{"name": name, "tree": tree.Hash[:], "omissions": omissions}))
				requestAsAdmin(t, "POST", "/cairn.v1.TreeService/SetNamedTree", version)
			}
			if lost := cairn.Sum([]byte(c.Lost)); c.Lost != "" {
				requestAsAdmin(t, "DELETE", fmt.Sprintf("/blobs/%x", lost.Hash[:]), nil)
			} else {
				tree = must(reader.FindTree(ctx, name))
				defer requestAsAdmin(t, "POST", "/cairn.v1.TreeService/DeleteNamedTree", fmt.Appendf(nil, `{"name":%q}`, name))
			}
			hasWarned := false
			options.OnWarning = func(message string) {
				hasWarned = true
				equal(t, strings.Contains(message, c.Warning), true)
			}
			options.Ignore = withPaths(c.Ignore, directory)
			if err := reader.Checkout(ctx, tree.Hash, directory, options); (err != nil) != c.Fails {
				t.Error("got the error", err)
			}
			equal(t, entriesOf(directory), c.After)
			equal(t, c.Fails || (errorOf(os.Stat(directory+"/.cairn")) != nil) == c.Export, true)
			equal(t, hasWarned, c.Warning != "")
		})
	}
}

func withPaths(lines []string, directory string) (replaced []string) {
	paths := strings.NewReplacer("TARGET", must(filepath.Rel(must(os.Getwd()), directory)), "ABSOLUTE", directory)
	for _, line := range lines {
		replaced = append(replaced, paths.Replace(line))
	}
	return replaced
}

func TestSharedUploads(t *testing.T) {
	var cases struct {
		Uploads struct {
			Directory         entries
			Refused, Accepted [][]string
		}
	}
	check(json.Unmarshal(must(os.ReadFile("checkout-cases.json")), &cases))
	f, directory := connect(t), cases.Uploads.Directory.create(t)
	t.Setenv("HOME", directory)
	for i, lines := range append(cases.Uploads.Refused, cases.Uploads.Accepted...) {
		_, err := f.Sync(ctx, directory, cairn.SyncOptions{Ignore: withPaths(lines, directory)})
		if (err != nil) != (i < len(cases.Uploads.Refused)) {
			t.Error(lines, "got the error", err)
		}
	}
}

func TestKeepsWhatAFunctionExcluded(t *testing.T) {
	f, before := connect(t), entries{"a": "644 a", "Gr\xfc\xdfe/b": "644 b"}
	directory := before.create(t)
	tree := must(f.Sync(ctx, directory, cairn.SyncOptions{Name: "function", Exclude: func(name string) bool { return name != "a" }}))
	defer requestAsAdmin(t, "POST", "/cairn.v1.TreeService/DeleteNamedTree", []byte(`{"name":"function"}`))
	check(cairn.NewStore(f.files).CheckoutVersion(ctx, tree, directory, cairn.CheckoutOptions{Delete: true}))
	equal(t, entriesOf(directory), before)
}
