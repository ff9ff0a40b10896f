package filestamp

import (
	"io/fs"
	"syscall"
	"time"
)

func changeTime(info fs.FileInfo) int64 {
	if status, isKnown := info.Sys().(*syscall.Stat_t); isKnown {
		return status.Ctimespec.Nano()
	}
	return 0
}

func showsMappedWrites(_ localFile, age time.Duration) bool { return age > writebackDelay }
