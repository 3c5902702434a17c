//go:build !linux

package disk

import (
	"errors"
	"os"
)

func syncData(f *os.File) error { return f.Sync() }

// kernelRelease is empty: there is no syncfs.
func kernelRelease() string { return "" }

func syncFS(*os.File) error { return errors.ErrUnsupported }
