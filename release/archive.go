package main

import (
	"archive/tar"
	"bytes"
	"path"
	"strings"
	"time"
)

// archive is a reproducible tar file in memory. All its files have the same modification time.
type archive struct {
	date    time.Time
	content bytes.Buffer
	writer  *tar.Writer
	has     map[string]bool // the directories added so far
}

// owner is a numeric user and group, because an archive has no user database to resolve names.
type owner struct{ user, group int }

var byRoot = owner{0, 0}

func newArchive(date time.Time) *archive {
	a := &archive{date: date, has: map[string]bool{"./": true}}
	a.writer = tar.NewWriter(&a.content)
	return a
}

// add adds a file, or a directory if the name ends with a slash. It first adds missing parent directories, because a
// container engine that creates them implicitly may make them accessible only to root.
func (a *archive) add(name string, mode int64, by owner, content []byte) error {
	header := tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Uid: by.user, Gid: by.group, Size: int64(len(content))}
	if strings.HasSuffix(name, "/") {
		header.Typeflag = tar.TypeDir
	}
	return a.write(header, content)
}

// link adds a symbolic link.
func (a *archive) link(name, target string, by owner) error {
	return a.write(tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target, Mode: 0o777, Uid: by.user, Gid: by.group}, nil)
}

func (a *archive) write(header tar.Header, content []byte) error {
	name := strings.TrimPrefix(header.Name, "/")
	if name == "" || a.has[name] { // as with COPY, an existing directory keeps its owner and mode
		return nil
	}
	if parent := path.Dir(strings.TrimSuffix(name, "/")) + "/"; !a.has[parent] {
		if err := a.add(parent, 0o755, byRoot, nil); err != nil {
			return err
		}
	}
	header.Name = name
	header.ModTime = a.date
	if header.Typeflag == tar.TypeDir {
		a.has[name] = true
	}
	if err := a.writer.WriteHeader(&header); err != nil {
		return err
	}
	_, err := a.writer.Write(content)
	return err
}

func (a *archive) bytes() ([]byte, error) {
	err := a.writer.Close()
	return a.content.Bytes(), err
}
