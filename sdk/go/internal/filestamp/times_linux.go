package filestamp

import (
	"io/fs"
	"syscall"
	"time"
)

func changeTime(info fs.FileInfo) int64 {
	if status, isKnown := info.Sys().(*syscall.Stat_t); isKnown {
		return status.Ctim.Nano()
	}
	return 0
}

// These file systems never write pages back.
const tmpfs, ramfs = 0x01021994, 0x858458f6

func showsMappedWrites(file localFile, age time.Duration) bool {
	raw, err := file.SyscallConn()
	if err != nil {
		return false
	}
	var system syscall.Statfs_t
	if raw.Control(func(descriptor uintptr) { err = syscall.Fstatfs(int(descriptor), &system) }) != nil || err != nil {
		return false
	}
	// Once a page is written back, the next write through a memory mapping updates the times again.
	return uint32(system.Type) != tmpfs && uint32(system.Type) != ramfs && (age > writebackDelay || file.Sync() == nil)
}
