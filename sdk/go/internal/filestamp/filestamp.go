// Package filestamp lets a file's attributes show that it has not changed while it was read, which saves reading it
// again.
package filestamp

import (
	"io"
	"io/fs"
	"syscall"
	"time"
)

// A write may leave a file's times unchanged for a tick after the last, or through a memory mapping until its writeback.
const (
	tick           = 100 * time.Millisecond
	coarseTick     = 2 * time.Second
	writebackDelay = 70 * time.Second
)

// localFile is an *os.File, or a type that embeds one.
type localFile interface {
	Stat() (fs.FileInfo, error)
	Sync() error
	syscall.Conn
}

// stamp has times in Unix nanoseconds.
type stamp struct{ size, modified, changed int64 }

// Watch must precede the first read. Its result returns false only if the content is certainly unchanged.
func Watch(content any) (mayHaveChanged func() bool) {
	if section, isSection := content.(*io.SectionReader); isSection {
		outer, _, _ := section.Outer()
		return Watch(outer)
	}
	if file, isFile := content.(localFile); isFile {
		now := time.Now()
		if before := stampOf(file); before.isReliable(file, now) {
			return func() bool { return stampOf(file) != before }
		}
	}
	return func() bool { return true }
}

func stampOf(file localFile) stamp {
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return stamp{}
	}
	return stamp{info.Size(), info.ModTime().UnixNano(), changeTime(info)}
}

func (s stamp) isReliable(file localFile, now time.Time) bool {
	age := now.Sub(time.Unix(0, max(s.modified, s.changed)))
	isCoarse := s.changed%int64(time.Second) == 0
	return s.changed != 0 && age > tick && (!isCoarse || age > coarseTick) && showsMappedWrites(file, age)
}
