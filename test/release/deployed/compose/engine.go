//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/release/deployed/box"
)

const pollInterval = 200 * time.Millisecond

// project plays the container engine for some services of a file, in a separate network.
type project struct {
	file
	*lab
	work    string // holds the volumes and the containers
	network *box.Network
	hosts   map[string]*box.Host // by service
	address map[string]string    // by each name of a service
}

// container is a started service.
type container struct {
	*box.Container
	health []string // the command of its health check, or nil
}

// newProject gives each of the named services an address, and publishes its ports. The caller closes p.network.
func (l *lab) newProject(f file, names ...string) (p *project, err error) {
	p = &project{file: f, lab: l, hosts: map[string]*box.Host{}, address: map[string]string{}}
	if p.work, err = os.MkdirTemp(l.temp, "project-"); err != nil {
		return nil, err
	}
	if p.network, err = box.NewNetwork(); err != nil {
		return nil, err
	}
	for _, name := range names {
		if err := p.connect(name); err != nil {
			p.network.Close()
			return nil, err
		}
	}
	return p, nil
}

func (p *project) connect(name string) error {
	s, found := p.Services[name]
	if !found {
		return fmt.Errorf("the file has no service %s", name)
	}
	host, err := p.network.NewHost()
	if err != nil {
		return err
	}
	p.hosts[name] = host
	for _, alias := range s.names(name) {
		p.address[alias] = host.IP
	}
	for _, port := range s.Ports {
		target := fmt.Sprintf("%s:%d", host.IP, port.Target)
		if _, err := p.network.Forward(":"+cmp.Or(port.Published, "0"), p.network.Host, target); err != nil {
			return err
		}
	}
	return nil
}

// start creates a new container for a service. Only volumes carry data over from an earlier one.
func (p *project) start(name string) (*container, error) {
	s := p.Services[name]
	img := p.minimal
	if strings.HasSuffix(s.Image, "-kafka") {
		img = p.kafka
	}
	spec := box.Spec{Root: img.root, ReadOnly: s.ReadOnly, WorkDir: cmp.Or(s.WorkingDir, img.WorkingDir)}
	var err error
	if spec.Dir, err = os.MkdirTemp(p.work, name+"-"); err != nil {
		return nil, err
	}
	spec.Hostname = cmp.Or(s.Hostname, containerID)
	for alias, ip := range p.address {
		spec.Hosts += ip + " " + alias + "\n"
	}
	if spec.UID, spec.GID, err = img.user(cmp.Or(s.User, img.User)); err != nil {
		return nil, err
	}
	spec.Env = append(slices.Clone(img.Env), "AWS_EC2_METADATA_DISABLED=true")
	for _, key := range slices.Sorted(maps.Keys(s.Environment)) {
		if value := s.Environment[key]; value != nil {
			spec.Env = append(spec.Env, key+"="+*value)
		}
	}
	switch {
	case s.Entrypoint != nil: // An entry point also discards the image's command.
		spec.Args = slices.Concat(s.Entrypoint, s.Command)
	case s.Command != nil:
		spec.Args = slices.Concat(img.Entrypoint, s.Command)
	default:
		spec.Args = slices.Concat(img.Entrypoint, img.Cmd)
	}
	if spec.Mounts, err = p.mounts(s, img, spec.Dir); err != nil {
		return nil, err
	}
	c := &container{health: healthCommand(s, img)}
	c.Container, err = p.hosts[name].Start(spec)
	return c, err
}

// containerID is the host name of a container whose service sets none.
const containerID = "3f2a9c41d7e0"

func healthCommand(s service, img *image) []string {
	test := s.Healthcheck.Test
	if len(test) == 0 {
		test = img.Healthcheck.Test
	}
	switch {
	case s.Healthcheck.Disable || len(test) == 0 || test[0] == "NONE":
		return nil
	case test[0] == "CMD-SHELL":
		return append([]string{"/bin/sh", "-c"}, test[1:]...)
	}
	return test[1:]
}

// mounts returns the service's volumes, and anonymous ones in dir for the image's other volumes.
func (p *project) mounts(s service, img *image, dir string) (mounts []box.Mount, err error) {
	volumes := slices.Clone(s.Volumes)
	for _, target := range s.Tmpfs {
		target, _, _ = strings.Cut(target, ":")
		volumes = append(volumes, volume{Type: "tmpfs", Target: target})
	}
	for target := range img.Volumes {
		if !slices.ContainsFunc(volumes, func(v volume) bool { return v.Target == target }) {
			volumes = append(volumes, volume{Type: "volume", Target: target})
		}
	}
	for i, v := range volumes {
		m := box.Mount{Source: v.Source, Target: v.Target, ReadOnly: v.ReadOnly}
		switch v.Type {
		case "volume":
			m.Source = filepath.Join(p.work, "volume-"+v.Source)
			if v.Source == "" {
				m.Source = filepath.Join(dir, "volume-"+strconv.Itoa(i))
			}
			err = createVolume(m.Source, filepath.Join(img.root, v.Target))
		case "bind":
			if !strings.HasPrefix(v.Source, p.dir+"/") {
				err = fmt.Errorf("%s is not mounted, because it is outside of the file's directory", v.Source)
			} else if _, err = os.Stat(v.Source); errors.Is(err, os.ErrNotExist) {
				err = os.MkdirAll(v.Source, 0o755)
			}
		case "tmpfs":
		default:
			err = fmt.Errorf("volumes of the type %s are not supported", v.Type)
		}
		if err != nil {
			return nil, err
		}
		mounts = append(mounts, m)
	}
	return mounts, nil
}

// createVolume creates a volume unless it exists. As in Docker, it gets the content and the owner of the image's
// directory, and belongs to root if the image has none.
func createVolume(dir, inImage string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if _, err := os.Stat(inImage); err != nil {
		return os.Mkdir(dir, 0o755)
	}
	if out, err := exec.Command("cp", "-a", inImage, dir).CombinedOutput(); err != nil {
		return fmt.Errorf("failed to create a volume: %w: %s", err, out)
	}
	return nil
}

// awaitHealthy waits until the broker is ready, and then until its health check passes.
func (c *container) awaitHealthy(ctx context.Context) error {
	if _, err := c.Await(ctx, "msg=ready"); err != nil || c.health == nil {
		return err
	}
	const retries = 10 // The broker is ready, so only a wrong check fails this often.
	for try := 1; ; try++ {
		_, err := c.Exec(ctx, c.health...)
		if err == nil {
			return nil
		}
		if try == retries || !timing.Sleep(ctx, pollInterval) {
			return c.Failure("is not healthy", err)
		}
	}
}

// stop stops the container as an engine does. The broker must exit cleanly if it is process 1. A shell in that place
// ignores SIGTERM, with Kafka as with Ottla, and the engine kills it later.
func (c *container) stop(ctx context.Context) error {
	if program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", c.Pid())); c.Alive() && filepath.Base(program) != "ottla" {
		c.Kill()
		return nil
	}
	return c.Stop(ctx)
}
