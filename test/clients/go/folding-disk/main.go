// This program shows a directory as a disk that keeps the case of names, but ignores it in lookups. It prints a line once
// it has mounted the disk, and removes that when its input ends. It requires root.
//
//	folding-disk STORE MOUNT_POINT
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/hanwen/go-fuse/v2/fuse/nodefs"
	"github.com/hanwen/go-fuse/v2/fuse/pathfs"
)

func main() {
	store, point := os.Args[1], os.Args[2]
	root := pathfs.NewPathNodeFs(disk{pathfs.NewLoopbackFileSystem(store), store}, nil).Root()
	// Without timeouts, the kernel caches no name, and so notices a change that was made through another spelling.
	// The library must look its known names up again too, because a file may have become a directory in that way.
	options := &nodefs.Options{LookupKnownChildren: true}
	server, _, err := nodefs.Mount(point, root, &fuse.MountOptions{DirectMountStrict: true, DisableXAttrs: true}, options)
	if err != nil {
		log.Fatal(err)
	}
	go server.Serve()
	fmt.Println("mounted")
	_, _ = io.Copy(io.Discard, os.Stdin)
	if err := syscall.Unmount(point, syscall.MNT_DETACH); err != nil {
		log.Fatal(err)
	}
}

type disk struct {
	pathfs.FileSystem
	store string
}

// stored gives each name of the path the spelling of the entry that it matches, if there is one.
func (d disk) stored(path string) (spelled string) {
	if _, err := os.Lstat(filepath.Join(d.store, path)); err == nil {
		return path
	}
	for name := range strings.SplitSeq(path, "/") {
		entries, _ := os.ReadDir(filepath.Join(d.store, spelled))
		if at := slices.IndexFunc(entries, func(e os.DirEntry) bool { return strings.EqualFold(e.Name(), name) }); at >= 0 {
			name = entries[at].Name()
		}
		spelled = filepath.Join(spelled, name)
	}
	return spelled
}

// Rename changes the spelling only if both paths are one entry. An entry that is replaced passes its own on.
func (d disk) Rename(from, to string, c *fuse.Context) fuse.Status {
	source, target := d.stored(from), d.stored(to)
	if source == target {
		target = filepath.Join(filepath.Dir(target), filepath.Base(to))
	}
	return d.FileSystem.Rename(source, target, c)
}

func (d disk) GetAttr(path string, c *fuse.Context) (*fuse.Attr, fuse.Status) {
	return d.FileSystem.GetAttr(d.stored(path), c)
}

func (d disk) StatFs(string) *fuse.StatfsOut {
	return d.FileSystem.StatFs("")
}

func (d disk) Access(path string, mode uint32, c *fuse.Context) fuse.Status {
	return d.FileSystem.Access(d.stored(path), mode, c)
}

func (d disk) Chmod(path string, mode uint32, c *fuse.Context) fuse.Status {
	return d.FileSystem.Chmod(d.stored(path), mode, c)
}

func (d disk) Chown(path string, user, group uint32, c *fuse.Context) fuse.Status {
	return d.FileSystem.Chown(d.stored(path), user, group, c)
}

func (d disk) Utimens(path string, read, modified *time.Time, c *fuse.Context) fuse.Status {
	return d.FileSystem.Utimens(d.stored(path), read, modified, c)
}

func (d disk) Truncate(path string, size uint64, c *fuse.Context) fuse.Status {
	return d.FileSystem.Truncate(d.stored(path), size, c)
}

func (d disk) Open(path string, flags uint32, c *fuse.Context) (nodefs.File, fuse.Status) {
	return d.FileSystem.Open(d.stored(path), flags, c)
}

func (d disk) Create(path string, flags, mode uint32, c *fuse.Context) (nodefs.File, fuse.Status) {
	return d.FileSystem.Create(d.stored(path), flags, mode, c)
}

func (d disk) Link(from, to string, c *fuse.Context) fuse.Status {
	return d.FileSystem.Link(d.stored(from), d.stored(to), c)
}

func (d disk) Symlink(target, path string, c *fuse.Context) fuse.Status {
	return d.FileSystem.Symlink(target, d.stored(path), c)
}

func (d disk) Readlink(path string, c *fuse.Context) (string, fuse.Status) {
	return d.FileSystem.Readlink(d.stored(path), c)
}

func (d disk) Unlink(path string, c *fuse.Context) fuse.Status {
	return d.FileSystem.Unlink(d.stored(path), c)
}

func (d disk) Mkdir(path string, mode uint32, c *fuse.Context) fuse.Status {
	return d.FileSystem.Mkdir(d.stored(path), mode, c)
}

func (d disk) OpenDir(path string, c *fuse.Context) ([]fuse.DirEntry, fuse.Status) {
	return d.FileSystem.OpenDir(d.stored(path), c)
}

func (d disk) Rmdir(path string, c *fuse.Context) fuse.Status {
	return d.FileSystem.Rmdir(d.stored(path), c)
}
