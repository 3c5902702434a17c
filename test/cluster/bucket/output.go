package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// output is the exported data directory. File names from the store cannot escape it.
type output struct{ root *os.Root }

// newOutput creates the output directory. If it exists, it must be empty.
func newOutput(dir string) (*output, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	d, err := root.Open(".")
	if err == nil {
		_, err = d.Readdirnames(1)
		_ = d.Close()
	}
	if errors.Is(err, io.EOF) {
		return &output{root}, nil
	}
	if err == nil {
		err = fmt.Errorf("%s is not empty; -out needs a new or empty directory", dir)
	}
	return nil, errors.Join(err, root.Close())
}

// below creates a subdirectory, and returns it as an output.
func (o *output) below(name string) (*output, error) {
	return newOutput(filepath.Join(o.root.Name(), name))
}

func (o *output) makeFile(name string) error {
	f, err := o.root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	return f.Close()
}

func (o *output) write(name string, data []byte, at int64) error {
	f, err := o.root.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, at)
	return errors.Join(err, f.Close())
}

func (o *output) setSize(name string, size int64) error {
	f, err := o.root.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// apply applies a change that the tree has accepted. written is the path of the file to write to, or empty if that file
// was removed.
func (o *output) apply(c change, written string) error {
	switch c.kind {
	case makeFile:
		return o.makeFile(c.name)
	case remove:
		return o.root.Remove(c.name)
	case removeTree:
		return o.root.RemoveAll(c.name)
	case rename:
		return o.root.Rename(c.name, c.to)
	case makeDir:
		return o.root.MkdirAll(c.name, 0o750)
	}
	switch {
	case written == "":
		return nil
	case c.kind == setSize:
		return o.setSize(written, c.at)
	}
	return o.write(written, c.data, c.at)
}
