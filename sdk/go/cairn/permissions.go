package cairn

import (
	"io/fs"
	"os"
)

// modeOf returns the mode of a new file, before the umask.
func modeOf(entry Entry) fs.FileMode {
	mode := fs.FileMode(0o666)
	if entry.Executable {
		mode |= 0o111
	}
	if entry.ReadOnly {
		mode &^= 0o222
	}
	return mode
}

// inheritPermissions gives a private file the group, mode and owner of the one that it replaces, as far as the process
// may. The group and others gain nothing, except that readers may execute a file that becomes executable.
func inheritPermissions(file *os.File, entry Entry, replaced fs.FileInfo) {
	allowed := replaced.Mode().Perm()
	if allowed&0o100 == 0 {
		allowed |= allowed & 0o044 >> 2
	}
	mode := modeOf(entry) & (0o700 | allowed)
	user, group := ownerOf(replaced)
	if file.Chown(-1, group) != nil {
		// With another group, users move between the two classes, so each gets only what both had.
		common := mode & (mode >> 3) & 0o007
		mode = mode&0o700 | common<<3 | common
	}
	// Some file systems have neither owners nor modes. A failure leaves the file more private.
	_ = file.Chmod(mode)
	_ = file.Chown(user, -1)
}
