package memory

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// unlimitedMin is the smallest number that means "no limit". Version 1 reports the largest multiple of the page size.
const unlimitedMin = 1 << 62

// CgroupLimit returns the lowest memory limit of the process's cgroup and its ancestors, in bytes, or 0 if there is
// none. It supports versions 1 and 2. root is the root of the file system.
func CgroupLimit(root fs.FS) (int64, error) {
	groups, err := readIfExists(root, "/proc/self/cgroup")
	if err != nil {
		return 0, err
	}
	mounts, err := readIfExists(root, "/proc/self/mountinfo")
	if err != nil {
		return 0, err
	}
	group, v1 := memoryGroup(groups)
	for line := range strings.Lines(mounts) {
		if top, dir, found := locate(line, group, v1); found {
			return lowestLimit(root, top, dir, v1)
		}
	}
	return 0, nil
}

// memoryGroup returns the cgroup that controls memory, given the content of /proc/self/cgroup. A machine may have both
// versions, but only one of them has the controller.
func memoryGroup(groups string) (group string, v1 bool) {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		if len(fields) < 3 {
			continue
		}
		hierarchy := fields[0]
		controllers := fields[1]
		name := fields[2]
		if listsMemory(controllers) {
			return name, true
		}
		if hierarchy == "0" { // Version 2 has a single hierarchy, with this id.
			group = name
		}
	}
	return group, false
}

// listsMemory reports whether a comma-separated list includes the memory controller.
func listsMemory(list string) bool {
	return slices.Contains(strings.Split(list, ","), "memory")
}

// locate returns the mount point and the directory of a cgroup, if a line of /proc/self/mountinfo shows it. A container
// may have only a subtree mounted.
func locate(line, group string, v1 bool) (top, dir string, found bool) {
	// A cgroup outside the process's cgroup namespace has a name such as "/../other". No mount shows it.
	if !path.IsAbs(group) || path.Clean(group) != group {
		return "", "", false
	}
	before, after, _ := strings.Cut(line, " - ")
	mountFields := strings.Fields(before)
	fsFields := strings.Fields(after)
	if len(mountFields) < 5 || len(fsFields) < 3 {
		return "", "", false
	}
	fsType := fsFields[0]
	fsOptions := fsFields[2]
	controlsMemory := fsType == "cgroup2"
	if v1 {
		controlsMemory = fsType == "cgroup" && listsMemory(fsOptions)
	}
	if !controlsMemory {
		return "", "", false
	}
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	subtree := unescape(mountFields[3])
	mountPoint := unescape(mountFields[4])
	// Both paths get a final slash, so that the subtree "/a" matches the cgroup "/a", but not "/ab".
	subtree = strings.TrimSuffix(subtree, "/") + "/"
	below, found := strings.CutPrefix(group+"/", subtree)
	top = path.Join("/", mountPoint)
	return top, path.Join(top, below), found
}

// lowestLimit returns the lowest limit of the cgroups from dir up to top, or 0 if there is none.
func lowestLimit(root fs.FS, top, dir string, v1 bool) (int64, error) {
	lowest := uint64(unlimitedMin)
	for {
		limit, err := groupLimit(root, dir, v1)
		if err != nil {
			return 0, err
		}
		lowest = min(lowest, limit)
		if dir == top {
			break
		}
		dir = path.Dir(dir)
	}
	if lowest == unlimitedMin {
		return 0, nil
	}
	return int64(lowest), nil
}

// groupLimit returns the limit of the cgroup in dir, or unlimitedMin if there is none.
func groupLimit(root fs.FS, dir string, v1 bool) (uint64, error) {
	if !v1 {
		return readLimit(root, path.Join(dir, "memory.max"), "")
	}
	own, ownErr := readLimit(root, path.Join(dir, "memory.limit_in_bytes"), "")
	// The limit in memory.stat includes the ancestors that are not mounted.
	inherited, inheritedErr := readLimit(root, path.Join(dir, "memory.stat"), "hierarchical_memory_limit ")
	return min(own, inherited), errors.Join(ownErr, inheritedErr)
}

// readLimit returns the lowest number that follows prefix on a line of a file, or unlimitedMin if there is none.
func readLimit(root fs.FS, name, prefix string) (uint64, error) {
	lowest := uint64(unlimitedMin)
	text, readErr := readIfExists(root, name)
	for line := range strings.Lines(text) {
		value, found := strings.CutPrefix(strings.TrimSpace(line), prefix)
		if !found || value == "max" {
			continue
		}
		n, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %.40q is not a number of bytes", name, value)
		}
		lowest = min(lowest, n)
	}
	return lowest, readErr
}

// readIfExists returns the content of the file with an absolute name, or "" if it does not exist.
func readIfExists(root fs.FS, name string) (string, error) {
	data, err := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // Names in an fs.FS are relative.
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(data), err
}
