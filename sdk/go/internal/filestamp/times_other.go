//go:build !linux && !darwin

package filestamp

import (
	"io/fs"
	"time"
)

func changeTime(fs.FileInfo) int64 { return 0 }

func showsMappedWrites(localFile, time.Duration) bool { return false }
