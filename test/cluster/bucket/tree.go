package main

import (
	"io/fs"
	"path"
	"strings"
)

// node is a file or a directory.
type node struct {
	name     string
	parent   *node
	children map[string]*node // nil for a file
	id       uint64
	size     int64
}

func (n *node) path() string {
	if n.parent == nil {
		return ""
	}
	return path.Join(n.parent.path(), n.name)
}

func (n *node) put(child *node, name string) {
	child.parent = n
	child.name = name
	n.children[name] = child
}

// tree tracks the names and sizes in the data directory. It rejects each change that a file system would reject.
type tree struct {
	root  *node
	files map[uint64]*node // by id; excludes removed files
}

func newTree() *tree {
	return &tree{root: &node{children: map[string]*node{}}, files: map[uint64]*node{}}
}

// cacheMarker is the reserved name of the file with which a broker marks a local directory as a cache of the store.
const cacheMarker = "volume-cache"

// find returns the node with the given path, or nil if there is none, and its parent directory.
func (t *tree) find(name string) (n, dir *node, err error) {
	if !fs.ValidPath(name) || name == "." || name == cacheMarker || strings.ContainsAny(name, "\\\x00") {
		return nil, nil, faultf("%q is not a valid file name", name)
	}
	n = t.root
	for part := range strings.SplitSeq(name, "/") {
		dir = n
		if dir == nil || dir.children == nil {
			return nil, nil, faultf("there is no directory %s", path.Dir(name))
		}
		n = dir.children[part]
	}
	return n, dir, nil
}

func (t *tree) makeFile(name string, id uint64, size int64) error {
	there, dir, err := t.find(name)
	switch {
	case err != nil:
		return err
	case there != nil:
		return faultf("%s already exists", name)
	case id == 0 || t.files[id] != nil:
		return faultf("%s: another file has the number %d", name, id)
	}
	f := &node{id: id, size: size}
	dir.put(f, path.Base(name))
	t.files[id] = f
	return nil
}

func (t *tree) makeDir(name string) error {
	if above := path.Dir(name); above != "." {
		if err := t.makeDir(above); err != nil {
			return err
		}
	}
	there, dir, err := t.find(name)
	switch {
	case err != nil:
		return err
	case there == nil:
		dir.put(&node{children: map[string]*node{}}, path.Base(name))
	case there.children == nil:
		return faultf("%s is a file", name)
	}
	return nil
}

// forget removes a node and its descendants.
func (t *tree) forget(n *node) {
	for _, child := range n.children {
		t.forget(child)
	}
	delete(n.parent.children, n.name)
	delete(t.files, n.id)
}

func (t *tree) rename(from, to string) error {
	n, _, err := t.find(from)
	if err != nil {
		return err
	}
	there, dir, err := t.find(to)
	switch {
	case err != nil:
		return err
	case n == nil:
		return faultf("there is no %s", from)
	case there == n:
		return nil
	case strings.HasPrefix(to, from+"/"):
		return faultf("%s is within %s", to, from)
	case there != nil && (len(there.children) > 0 || (there.children == nil) != (n.children == nil)):
		return faultf("%s exists and cannot be replaced", to)
	case there != nil:
		t.forget(there)
	}
	delete(n.parent.children, n.name)
	dir.put(n, path.Base(to))
	return nil
}

func (t *tree) apply(c change) error {
	switch c.kind {
	case makeFile:
		return t.makeFile(c.name, c.id, 0)
	case write:
		if f := t.files[c.id]; f != nil && len(c.data) > 0 {
			f.size = max(f.size, c.at+int64(len(c.data)))
		}
	case setSize:
		if f := t.files[c.id]; f != nil {
			f.size = c.at
		}
	case remove, removeTree:
		n, _, err := t.find(c.name)
		switch {
		case c.kind == removeTree && n == nil && fs.ValidPath(c.name):
			// removing a missing tree succeeds, even if its parent is missing
		case err != nil:
			return err
		case n == nil:
			return faultf("there is no %s", c.name)
		case c.kind == remove && len(n.children) > 0:
			return faultf("%s is not empty", c.name)
		default:
			t.forget(n)
		}
	case rename:
		return t.rename(c.name, c.to)
	case makeDir:
		return t.makeDir(c.name)
	}
	return nil
}

// bytes returns the total size of all files.
func (t *tree) bytes() (sum int64) {
	for _, f := range t.files {
		sum += f.size
	}
	return sum
}
