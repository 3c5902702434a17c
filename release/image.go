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
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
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

// writeImage builds the container image that the Dockerfile describes, without a container engine.
func (r *release) writeImage() error {
	commands, err := lastStage("Dockerfile")
	if err != nil {
		return err
	}
	image, err := r.image(commands)
	if err != nil {
		return err
	}
	content, err := r.archived(image)
	if err != nil {
		return err
	}
	return r.writeArtifact(".oci.tar", content, certificatesModule())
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

func (r *release) image(commands []instructions.Command) (v1.Image, error) {
	settings := v1.Config{
		Labels:       map[string]string{"org.opencontainers.image.licenses": "Apache-2.0", "org.opencontainers.image.version": r.version},
		Volumes:      map[string]struct{}{},
		ExposedPorts: map[string]struct{}{},
	}
	files := newArchive(r.date)
	for _, command := range commands {
		var err error
		if c, ok := command.(*instructions.CopyCommand); ok {
			err = r.copyInto(files, c)
		} else {
			err = set(&settings, command)
		}
		if err != nil {
			return nil, err
		}
	}
	content, err := files.bytes()
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.BestCompression), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.Append(base, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: r.date}, CreatedBy: "Dockerfile"}})
	if err != nil {
		return nil, err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Created, config.Config = r.setting("GOOS"), r.setting("GOARCH"), v1.Time{Time: r.date}, settings
	return mutate.ConfigFile(image, config)
}

// copyInto adds the file or directory that a COPY command would take from the build stage.
func (r *release) copyInto(files *archive, c *instructions.CopyCommand) error {
	by, mode := byRoot, int64(0o755) // the owner and mode that a container engine gives a directory by default
	if c.Chown != "" {
		if _, err := fmt.Sscanf(c.Chown, "%d:%d", &by.user, &by.group); err != nil {
			return fmt.Errorf("COPY to %s: --chown=%s: want USER:GROUP in numbers: %w", c.DestPath, c.Chown, err)
		}
	}
	if c.Chmod != "" {
		var err error
		if mode, err = strconv.ParseInt(c.Chmod, 8, 64); err != nil {
			return fmt.Errorf("COPY to %s: --chmod: %w", c.DestPath, err)
		}
	}
	switch c.DestPath {
	case "/ottla":
		binary, err := os.ReadFile(r.binary)
		if err != nil {
			return err
		}
		return files.add(c.DestPath, mode, by, binary)
	case "/data":
		return files.add(c.DestPath+"/", mode, by, nil)
	case "/etc/ssl/certs/ca-certificates.crt":
		return files.add(c.DestPath, mode&^0o111, by, certificates())
	default:
		return fmt.Errorf("COPY to %s is not supported; add it to copyInto in release/image.go", c.DestPath)
	}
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
func (r *release) archived(image v1.Image) ([]byte, error) {
	dir, err := os.MkdirTemp("", "ottla-release-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	_, err = layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{
		Platform: &v1.Platform{OS: r.setting("GOOS"), Architecture: r.setting("GOARCH")},
		Annotations: map[string]string{
			"io.containerd.image.name":          "docker.io/library/ottla:" + r.version,
			"org.opencontainers.image.ref.name": r.version,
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
	docker := tarball.Descriptor{Config: blob(manifest.Config), RepoTags: []string{"ottla:" + r.version}}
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
