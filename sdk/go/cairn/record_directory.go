// The directory .cairn at the top of a working copy (docs/reference/formats.md), and its list of what the last sync left
// out. Its files are replaced atomically. Every directory in this file is a real path.

package cairn

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/lumeofs/lumeofs-go-sdk/internal/bridge"
)

const (
	// stateDirectoryName marks the top of a working copy. Nothing publishes it, whatever the patterns say.
	stateDirectoryName = ".cairn"
	// nestedName marks a record that a sync has created inside another working copy, whose ignore files still apply.
	nestedName = "nested"
)

// inRecord also matches another case, which some disks ignore.
var inRecord = regexp.MustCompile(`(?i)(^|/)\.cairn(/|$)`)

func isStateDirectory(name string, isDirectory bool) bool {
	return isDirectory && path.Base(name) == stateDirectoryName
}

// recordedDirectories yields the directory and its ancestors that have a record, nearest first, each with the
// directory's path from there.
func recordedDirectories(directory string) iter.Seq2[string, string] {
	return func(yield func(top, own string) bool) {
		for top, own := directory, "."; ; top, own = filepath.Dir(top), path.Join(filepath.Base(top), own) {
			if isRealDirectory(filepath.Join(top, stateDirectoryName)) && !yield(top, own) || filepath.Dir(top) == top {
				return
			}
		}
	}
}

// workingCopyTop returns the directory up to which the ignore files of parents apply, and the path from there.
func workingCopyTop(directory string) (top, own string) {
	for top, own := range recordedDirectories(directory) {
		if _, err := os.Stat(filepath.Join(top, stateDirectoryName, nestedName)); err != nil {
			return top, own
		}
	}
	return directory, "."
}

// writeRecordFile creates the record if it is absent.
func writeRecordFile(directory, name string, content []byte, isSync bool) error {
	record := filepath.Join(directory, stateDirectoryName)
	if !isRealDirectory(record) {
		top, _ := workingCopyTop(directory)
		if err := createRecord(record, isSync && top != directory); err != nil {
			return err
		}
	}
	temporary := filepath.Join(record, temporaryBeside(name))
	defer os.Remove(temporary)
	if err := os.WriteFile(temporary, content, 0o666); err != nil {
		return err
	}
	return os.Rename(temporary, filepath.Join(record, name))
}

func createRecord(record string, isNested bool) error {
	err := os.Mkdir(record, 0o777)
	if err == nil && isNested {
		err = os.WriteFile(filepath.Join(record, nestedName), nil, 0o666)
	}
	if err != nil {
		return err
	}
	// Whoever may change the directory must be able to replace its record. Some file systems have no modes.
	if info, err := os.Stat(filepath.Dir(record)); err == nil {
		_ = os.Chmod(record, info.Mode()&(fs.ModePerm|fs.ModeSetgid)|0o700)
	}
	return os.WriteFile(filepath.Join(record, ".gitignore"), []byte("*\n"), 0o666)
}

func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func isReadOnly(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

type savedOmissions struct {
	Patterns []string `json:"patterns"`
	Paths    []string `json:"paths"`
}

func omissionsPath(directory string) string {
	return filepath.Join(directory, stateDirectoryName, "omissions")
}

func saveOmissions(directory string, patterns, paths []string) error {
	old, err := os.ReadFile(omissionsPath(directory))
	if len(patterns)+len(paths) == 0 {
		if isAbsent(err) {
			return nil
		}
		return os.Remove(omissionsPath(directory))
	}
	// Both lists must be arrays, even if they are empty.
	text, err := json.Marshal(savedOmissions{append([]string{}, patterns...), append([]string{}, paths...)})
	if text = append(text, '\n'); err != nil || bytes.Equal(text, old) {
		return err
	}
	return writeRecordFile(directory, "omissions", text, true)
}

// readSavedOmissions returns none if there was no sync.
func readSavedOmissions(directory string) (Omissions, error) {
	text, err := os.ReadFile(omissionsPath(directory))
	if isAbsent(err) {
		return Omissions{}, nil
	}
	var saved savedOmissions
	if err := cmp.Or(err, json.Unmarshal(text, &saved)); err != nil {
		return Omissions{}, bridge.NamedError("failed_precondition", fmt.Sprintf(
			"cannot read what the last sync left out from %q: sync again, or set DeleteExcluded (%v)", omissionsPath(directory), err))
	}
	return Omissions{Patterns: saved.Patterns, Paths: saved.Paths}, nil
}
