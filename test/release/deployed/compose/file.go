//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
)

// file is a Compose file in its canonical form: anchors, variables and short forms are resolved.
type file struct {
	Services map[string]service

	dir string
}

// service has the keys of a Compose service that change what its process sees.
type service struct {
	Image         string
	Command       []string // nil selects the image's
	Entrypoint    []string // nil selects the image's
	Environment   map[string]*string
	User          string
	Hostname      string
	ContainerName string `json:"container_name"`
	WorkingDir    string `json:"working_dir"`
	ReadOnly      bool   `json:"read_only"`
	Tmpfs         []string
	Networks      map[string]struct{ Aliases []string }
	Ports         []port
	Volumes       []volume
	Healthcheck   struct {
		Test    []string
		Disable bool
	}
}

type port struct {
	Target    int
	Published string
}

type volume struct {
	Type, Source, Target string
	ReadOnly             bool `json:"read_only"`
}

func (s service) variable(names ...string) string {
	for _, name := range names {
		if value := s.Environment[name]; value != nil {
			return *value
		}
	}
	return ""
}

// names returns the names by which other containers reach the service.
func (s service) names(name string) []string {
	names := []string{name, s.Hostname, s.ContainerName}
	for _, network := range s.Networks {
		names = append(names, network.Aliases...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// readFiles reads Compose files with Docker Compose's parser.
func readFiles(ctx context.Context, paths ...string) ([]file, error) {
	args := []string{"run", "-C", "release", "./composeconfig"}
	files := make([]file, len(paths))
	for i, path := range paths {
		path, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		args = append(args, path)
		files[i].dir = filepath.Dir(path)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("failed to read the Compose files: %w\n%s", err, &stderr)
	}
	decoder := json.NewDecoder(bytes.NewReader(out))
	for i := range files {
		if err := decoder.Decode(&files[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", paths[i], err)
		}
	}
	return files, nil
}
