//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// kafkaImage selects the image that replaces Kafka's. A name without its suffix selects the minimal one.
const kafkaImage = "ottla:latest-kafka"

// image is an unpacked image with its configuration.
type image struct {
	User, WorkingDir     string
	Env, Entrypoint, Cmd []string
	Volumes              map[string]struct{}
	Healthcheck          struct{ Test []string }

	root string
}

// unpack builds both images around the binary, with the command that builds those of a release.
func (l *lab) unpack(ctx context.Context, binary string) (err error) {
	release := filepath.Join(l.temp, "release")
	build := exec.CommandContext(ctx, "go", "build", "-C", "release", "-o", release, ".")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("failed to build the command release: %w\n%s", err, out)
	}
	unpack := func(name string, args ...string) (*image, error) {
		dir := filepath.Join(l.temp, name)
		cmd := exec.CommandContext(ctx, release, append([]string{"-unpack", dir}, args...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("failed to unpack the %s image: %w\n%s", name, err, out)
		}
		img := &image{root: filepath.Join(dir, "rootfs")}
		config, err := os.ReadFile(filepath.Join(dir, "config.json"))
		return img, errors.Join(err, json.Unmarshal(config, img))
	}
	if l.minimal, err = unpack("minimal", binary); err == nil {
		l.kafka, err = unpack("kafka", "-kafka", binary)
	}
	return err
}

// user resolves USER or USER:GROUP as Docker does. The default group is the user's, or 0 if the image lacks the user.
func (img *image) user(text string) (uid, gid int, err error) {
	user, group, hasGroup := strings.Cut(text, ":")
	primary := "0"
	if fields := img.entry("passwd", user); fields != nil {
		user = fields[2]
		primary = fields[3]
	}
	if !hasGroup {
		group = primary
	} else if fields := img.entry("group", group); fields != nil {
		group = fields[2]
	}
	if uid, err = strconv.Atoi(user); err == nil {
		gid, err = strconv.Atoi(group)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("the image has no user %q", text)
	}
	return uid, gid, nil
}

// entry returns the fields of the line with this name or id in /etc/passwd or /etc/group, or nil.
func (img *image) entry(table, key string) []string {
	text, _ := os.ReadFile(filepath.Join(img.root, "etc", table)) // An image need not have the file.
	for line := range strings.Lines(string(text)) {
		if fields := strings.Split(line, ":"); len(fields) >= 4 && (fields[0] == key || fields[2] == key) {
			return fields
		}
	}
	return nil
}
