package protobuf

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/userfile"
)

// Load compiles local files. A directory stands for all .proto files below it. An import is searched in importPaths,
// in the given directories, and then in the directory of the importing file and its parents.
func Load(files, importPaths []string) (*Files, error) {
	for _, dir := range importPaths {
		if _, err := realPath(dir); err != nil {
			return nil, fmt.Errorf("invalid import path: %w", err)
		}
	}
	var paths []string
	for _, file := range files {
		found, err := expand(file)
		if err != nil {
			return nil, err
		}
		paths = append(paths, found...)
	}
	compiled, err := compile(context.Background(), directories(slices.Concat(importPaths, files)), paths)
	if errors.Is(err, errNoImport) {
		err = fmt.Errorf("%w; add its directory to the import paths", err)
	}
	return compiled, err
}

// expand returns the real path of a file, or those of the .proto files below a directory, except hidden ones.
func expand(name string) (paths []string, err error) {
	root, err := realPath(name)
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		// The root is exempt from both filters, because the user has named it.
		hidden := path != root && strings.HasPrefix(filepath.Base(path), ".")
		otherType := path != root && !strings.EqualFold(filepath.Ext(path), ".proto")
		if hidden && entry.IsDir() {
			return filepath.SkipDir
		}
		if hidden || otherType || entry.IsDir() {
			return nil
		}
		if len(paths) == filesMax {
			return fmt.Errorf("%s has more than %d .proto files", name, filesMax)
		}
		path, err = realPath(path)
		paths = append(paths, path)
		return err
	})
	if err == nil && len(paths) == 0 {
		err = fmt.Errorf("%s has no .proto files", name)
	}
	return paths, err
}

// realPath identifies a file, so that it is compiled once under whichever names it is given and imported.
func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// directories is the source of local files. It lists the directories that are searched first.
type directories []string

func (d directories) find(importer, name string) (string, bool) {
	dirs := slices.Clone(d)
	for dir := importer; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, filepath.Dir(dir))
	}
	for _, dir := range dirs {
		if path, err := realPath(filepath.Join(dir, name)); err == nil {
			return path, true
		}
	}
	return "", false
}

func (directories) read(path string) (string, error) {
	raw, err := userfile.Read(path, fileBytesMax)
	if err != nil {
		return "", err
	}
	text, err := FileText(string(raw))
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
