package output

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// IsStream reports whether path is a pipe, a device or a standard stream of this process. Those are written in place.
func IsStream(path string) bool {
	info, err := os.Stat(path)
	if err != nil || info.IsDir() {
		return false
	}
	return !info.Mode().IsRegular() || standardStream(path) != nil
}

// standardStream returns the standard output or error if path refers to it, or nil. /dev/stdout is a regular file if
// the shell has redirected it to one.
func standardStream(path string) *os.File {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	for _, stream := range []*os.File{os.Stdout, os.Stderr} {
		if own, err := stream.Stat(); err == nil && os.SameFile(info, own) {
			return stream
		}
	}
	return nil
}

// CreateBeside creates a hidden temporary file in the directory of path.
func CreateBeside(path string) (*os.File, error) {
	return os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
}

// WriteFile replaces the file at path in one step, so that no reader sees a part of it.
func WriteFile(path string, write func(io.Writer) error) error {
	if stream := standardStream(path); stream != nil {
		return write(stream)
	}
	if IsStream(path) {
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(file), file.Close())
	}
	file, err := CreateBeside(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	err = errors.Join(write(w), w.Flush(), file.Chmod(0o644), file.Close())
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		_ = os.Remove(file.Name()) // The first error is the one to report.
	}
	return err
}
