//go:build !linux

package disk

import (
	"errors"
	"os"
)

func openRegular(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, fileMode) }

func syncData(f *os.File) error { return f.Sync() }

// kernelRelease is empty: there is no syncfs.
func kernelRelease() string { return "" }

func syncFS(*os.File) error { return errors.ErrUnsupported }
