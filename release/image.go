package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// variant is one of the images of a release.
type variant struct {
	dockerfile string
	suffix     string // of the tag and of the file name
	licenses   string // an SPDX expression
}

var (
	minimalImage = variant{"Dockerfile", "", "Apache-2.0"}
	kafkaImage   = variant{"Dockerfile.kafka", "-kafka", "Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later AND LGPL-2.1-or-later"}
)

// writeImage builds the container image that a Dockerfile describes, without a container engine.
func (r *release) writeImage(v variant) error {
	settings, files, err := r.contents(v)
	if err != nil {
		return err
	}
	image, err := r.image(v, settings, files)
	if err != nil {
		return err
	}
	content, err := r.archived(image, r.version+v.suffix)
	if err != nil {
		return err
	}
	more := []component{module(certificatesModule())}
	if v == kafkaImage {
		packages, err := debianComponents(pinsFile, r.setting("GOARCH"))
		if err != nil {
			return err
		}
		more = append(more, packages...)
	}
	return r.writeArtifact(v.suffix+".oci.tar", content, more...)
}

// unpackImage writes an image's files to dir/rootfs, and its configuration to dir/config.json.
func (r *release) unpackImage(v variant, dir string) error {
	settings, files, err := r.contents(v)
	if err != nil {
		return err
	}
	root := filepath.Join(dir, "rootfs")
	if err := os.MkdirAll(root, 0o755); err != nil {
		return err
	}
	tar := exec.Command("tar", "-x", "-p", "-C", root)
	tar.Stdin = bytes.NewReader(files)
	if out, err := tar.CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w: %s", err, out)
	}
	text, err := json.MarshalIndent(settings, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "config.json"), text, 0o644)
}

// lastStage returns the commands of a Dockerfile's final stage, which defines the image. Earlier stages only build its
// files.
func lastStage(path string) ([]instructions.Command, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	parsed, err := parser.Parse(file)
	if err != nil {
		return nil, err
	}
	stages, _, err := instructions.Parse(parsed.AST, nil)
	if err != nil {
		return nil, err
	}
	last := stages[len(stages)-1]
	if last.BaseName != "scratch" {
		return nil, fmt.Errorf("%s: the final stage is based on %s, want scratch", path, last.BaseName)
	}
	return last.Commands, nil
}

// contents returns an image's configuration, and its files as a tar file.
func (r *release) contents(v variant) (v1.Config, []byte, error) {
	settings := v1.Config{
		Labels:       map[string]string{"org.opencontainers.image.licenses": v.licenses, "org.opencontainers.image.version": r.version},
		Volumes:      map[string]struct{}{},
		ExposedPorts: map[string]struct{}{},
	}
	commands, err := lastStage(v.dockerfile)
	if err != nil {
		return settings, nil, err
	}
	stage, err := os.MkdirTemp("", "ottla-release-")
	if err != nil {
		return settings, nil, err
	}
	defer os.RemoveAll(stage)
	if err := r.buildStage(v, stage); err != nil {
		return settings, nil, err
	}
	files := newArchive(r.date)
	for _, command := range commands {
		if c, ok := command.(*instructions.CopyCommand); ok {
			err = copyInto(files, stage, c)
		} else {
			err = set(&settings, command)
		}
		if err != nil {
			return settings, nil, err
		}
	}
	content, err := files.bytes()
	return settings, content, err
}

func (r *release) image(v variant, settings v1.Config, content []byte) (v1.Image, error) {
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.BestCompression), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: r.date}, CreatedBy: v.dockerfile}})
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS = r.setting("GOOS")
	config.Architecture = r.setting("GOARCH")
	config.Created = v1.Time{Time: r.date}
	config.Config = settings
	return mutate.ConfigFile(image, config)
}

// certificates returns Mozilla's root certificates from the module version in go.mod, because using the machine's would
// make the image irreproducible. Mozilla trusts a few roots only for certificates issued before a certain date, which
// PEM cannot express. They are included anyway, so that servers with older certificates remain reachable.
func certificates() []byte {
	var out bytes.Buffer
	for root := range bundle.Roots() {
		out.Write(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}))
	}
	return out.Bytes()
}

// certificatesModule returns the build information of the module that provides the root certificates.
func certificatesModule() *debug.Module {
	info, _ := debug.ReadBuildInfo()
	return info.Deps[slices.IndexFunc(info.Deps, func(m *debug.Module) bool { return m.Path == "golang.org/x/crypto/x509roots/fallback" })]
}

// set applies a Dockerfile command that changes the image's configuration.
func set(settings *v1.Config, command instructions.Command) error {
	switch c := command.(type) {
	case *instructions.UserCommand:
		settings.User = c.User
	case *instructions.WorkdirCommand:
		settings.WorkingDir = c.Path
	case *instructions.VolumeCommand:
		for _, volume := range c.Volumes {
			settings.Volumes[volume] = struct{}{}
		}
	case *instructions.ExposeCommand:
		for _, port := range c.Ports {
			settings.ExposedPorts[port+"/tcp"] = struct{}{}
		}
	case *instructions.EnvCommand:
		for _, variable := range c.Env {
			settings.Env = append(settings.Env, variable.Key+"="+strings.Trim(variable.Value, `"`))
		}
	case *instructions.HealthCheckCommand:
		h := c.Health
		settings.Healthcheck = &v1.HealthConfig{Test: h.Test, Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, Retries: h.Retries}
	case *instructions.EntrypointCommand:
		settings.Entrypoint = c.CmdLine
	case *instructions.CmdCommand:
		settings.Cmd = c.CmdLine
	default:
		return fmt.Errorf("the Dockerfile command %s is not supported; add it to release/image.go", command.Name())
	}
	return nil
}

// archived returns the image as a tar file with an OCI image layout. It adds a manifest.json that refers to the same
// blobs, for older versions of `docker load`.
func (r *release) archived(image v1.Image, tag string) ([]byte, error) {
	dir, err := os.MkdirTemp("", "ottla-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	_, err = layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{
		Platform: &v1.Platform{OS: r.setting("GOOS"), Architecture: r.setting("GOARCH")},
		Annotations: map[string]string{
			"io.containerd.image.name":          "docker.io/library/ottla:" + tag,
			"org.opencontainers.image.ref.name": tag,
		},
	}}))
	if err != nil {
		return nil, err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return nil, err
	}
	blob := func(d v1.Descriptor) string { return "blobs/sha256/" + d.Digest.Hex }
	docker := tarball.Descriptor{Config: blob(manifest.Config), RepoTags: []string{"ottla:" + tag}}
	for _, layer := range manifest.Layers {
		docker.Layers = append(docker.Layers, blob(layer))
	}
	text, err := json.Marshal(tarball.Manifest{docker})
	if err != nil {
		return nil, err
	}
	files := newArchive(r.date)
	if err := files.add("manifest.json", 0o644, byRoot, text); err != nil {
		return nil, err
	}
	err = fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, path))
		if err != nil {
			return err
		}
		return files.add(path, 0o644, byRoot, content)
	})
	if err != nil {
		return nil, err
	}
	return files.bytes()
}
