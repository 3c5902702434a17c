//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/test/release/deployed/box"
)

// pod is a running pod of the StatefulSet. This file does the work of the kubelet.
type pod struct {
	*box.Container
	name       string
	labels     map[string]string
	manifest   *manifest
	started    time.Time
	isReady    atomic.Bool
	stopProbes context.CancelFunc
}

func (p *pod) spec() *podSpec        { return &p.manifest.set.Spec.Template.Spec }
func (p *pod) container() *container { return &p.spec().Containers[0] }
func (p *pod) ready() bool           { return p.isReady.Load() }

// startPod starts the pod with the given index, at a new address.
func (k *cluster) startPod(ctx context.Context, index int) error {
	set := &k.manifest.set
	p := &pod{name: fmt.Sprint(set.Metadata.Name, "-", index), manifest: k.manifest, started: time.Now()}
	p.labels = map[string]string{
		"apps.kubernetes.io/pod-index": strconv.Itoa(index), "statefulset.kubernetes.io/pod-name": p.name,
	}
	maps.Copy(p.labels, set.Spec.Template.Metadata.Labels)
	host, err := k.network.NewHost()
	if err != nil {
		return err
	}
	c := p.container()
	own := p.name + "." + set.Spec.ServiceName + "." + brokerNamespace + domain
	s := box.Spec{
		Root:       k.image.Root,
		Dir:        filepath.Join(k.dir, p.name+"-"+host.IP),
		ReadOnly:   c.Security.ReadOnly,
		WorkDir:    k.image.WorkingDir,
		Hostname:   p.name,
		Hosts:      host.IP + " " + own,
		ResolvConf: k.resolvConf(brokerNamespace),
	}
	variables, err := k.variables(p, host.IP)
	if err = errors.Join(err, k.setUser(p, &s), k.setMounts(p, &s)); err != nil {
		return fmt.Errorf("pod %s: %w", p.name, err)
	}
	s.Env = slices.Clone(k.image.Env)
	for name, value := range variables {
		s.Env = append(s.Env, name+"="+value)
	}
	if len(c.Command) == 0 {
		s.Args = slices.Clone(k.image.Entrypoint)
		if len(c.Args) == 0 {
			s.Args = append(s.Args, k.image.Cmd...)
		}
	}
	for _, arg := range slices.Concat(c.Command, c.Args) {
		s.Args = append(s.Args, expand(arg, variables))
	}
	if p.Container, err = host.Start(s); err != nil {
		return err
	}
	ctx, p.stopProbes = context.WithCancel(ctx)
	k.dns.change(own, func() { k.setPod(index, p) })
	go k.supervise(ctx, p)
	return nil
}

// deletePod stops a pod, which must exit cleanly within its grace period. Its address is then gone.
func (k *cluster) deletePod(ctx context.Context, index int) error {
	p := k.pod(index)
	p.stopProbes()
	ctx, cancel := context.WithTimeout(ctx, seconds(p.spec().GraceSeconds, 30))
	defer cancel()
	defer p.Host.Close()
	p.isReady.Store(false)
	return p.Stop(ctx)
}

func seconds(n, unset int) time.Duration { return time.Duration(cmp.Or(n, unset)) * time.Second }

// variables returns the container's variables, apart from those of the image.
func (k *cluster) variables(p *pod, ip string) (map[string]string, error) {
	all := map[string]string{}
	c := p.container()
	if links := p.spec().ServiceLinks; links == nil || *links {
		all = k.serviceLinks()
	}
	for _, from := range c.EnvFrom {
		data, err := k.source(from.Secret, from.ConfigMap)
		if err != nil {
			return nil, err
		}
		for name, value := range data {
			all[from.Prefix+name] = value
		}
	}
	fields := map[string]string{"metadata.name": p.name, "metadata.namespace": brokerNamespace, "status.podIP": ip}
	for name, value := range p.labels {
		fields["metadata.labels['"+name+"']"] = value
	}
	for _, v := range c.Env {
		value := ""
		found := true
		err := error(nil)
		switch from := v.From; {
		case from == nil:
			value = expand(v.Value, all)
		case from.Field != nil:
			value, found = fields[from.Field.Path]
			found = found || strings.HasPrefix(from.Field.Path, "metadata.labels[") // a missing label is empty
		case from.Resource != nil:
			kind, name, _ := strings.Cut(from.Resource.Resource, ".")
			value, err = byteCount(c.Resources[kind][name])
			found = cmp.Or(from.Resource.Divisor, "1") == "1"
		default:
			var data map[string]string
			data, err = k.source(from.Secret, from.ConfigMap)
			ref := cmp.Or(from.Secret, from.ConfigMap)
			value, found = data[ref.Key]
			if !found && ref.Optional {
				continue
			}
		}
		if err != nil || !found {
			return nil, errors.Join(fmt.Errorf("found no value for the variable %s", v.Name), err)
		}
		all[v.Name] = value
	}
	return all, nil
}

// source returns the data of a Secret, or else of a ConfigMap.
func (k *cluster) source(secret, configMap *reference) (map[string]string, error) {
	ref := secret
	objects := k.secrets
	if ref == nil {
		ref = configMap
		objects = k.manifest.configMaps
	}
	data, found := objects[ref.Name]
	if !found && !ref.Optional {
		return nil, fmt.Errorf("the Secret or ConfigMap %s does not exist", ref.Name)
	}
	return data, nil
}

func (k *cluster) setUser(p *pod, s *box.Spec) error {
	if _, err := fmt.Sscanf(k.image.User, "%d:%d", &s.UID, &s.GID); err != nil {
		return fmt.Errorf("the image's user %q: %w", k.image.User, err)
	}
	outer, inner := p.spec().Security, p.container().Security
	if user := cmp.Or(inner.User, outer.User); user != nil {
		s.UID = *user
		s.GID = 0
	}
	if group := cmp.Or(inner.Group, outer.Group); group != nil {
		s.GID = *group
	}
	if outer.FSGroup != nil {
		s.Groups = []int{*outer.FSGroup}
	}
	if s.UID == 0 && (outer.NonRoot || inner.NonRoot) {
		return errors.New("runAsNonRoot is set, but the user is root")
	}
	return nil
}

func (k *cluster) setMounts(p *pod, s *box.Spec) error {
	for _, m := range p.container().Mounts {
		dir, readOnly, err := k.createVolume(p, m.Name, s.Dir)
		if err != nil {
			return fmt.Errorf("volume %s: %w", m.Name, err)
		}
		source := filepath.Join(dir, m.SubPath)
		info, _ := os.Stat(dir)
		if m.SubPath != "" && !readOnly {
			if err := createDir(source, info.Mode().Perm(), p.spec().Security.FSGroup); err != nil {
				return err
			}
		}
		s.Mounts = append(s.Mounts, box.Mount{Source: source, Target: m.Path, ReadOnly: readOnly || m.ReadOnly})
	}
	return nil
}

// createVolume returns the directory of a volume, with the owners and modes that Kubernetes gives it.
func (k *cluster) createVolume(p *pod, name, podDir string) (dir string, readOnly bool, err error) {
	group := p.spec().Security.FSGroup
	for _, claim := range p.manifest.set.Spec.Claims {
		if claim.Metadata.Name == name { // A new file system belongs to root, and is not empty.
			dir = filepath.Join(k.dir, "claims", name+"-"+p.name)
			return dir, false, errors.Join(createDir(dir, 0o755, group), createDir(dir+"/lost+found", 0o700, group))
		}
	}
	dir = filepath.Join(podDir, "volumes", name)
	for _, v := range p.spec().Volumes {
		switch {
		case v.Name != name:
		case v.EmptyDir != nil:
			return dir, false, createDir(dir, 0o777, group)
		case v.Secret != nil:
			data, err := k.source(&reference{Name: v.Secret.Name}, nil)
			files := data
			mode := fs.FileMode(cmp.Or(v.Secret.Mode, 0o644))
			gid := 0
			if len(v.Secret.Items) > 0 {
				files = map[string]string{}
				for _, item := range v.Secret.Items {
					files[item.Path] = data[item.Key]
				}
			}
			if group != nil {
				mode |= 0o440
				gid = *group
			}
			err = errors.Join(err, createDir(dir, 0o755, group))
			for file, text := range files {
				file = filepath.Join(dir, file)
				err = errors.Join(err, os.WriteFile(file, []byte(text), mode), os.Chown(file, 0, gid),
					os.Chmod(file, mode))
			}
			return dir, true, err
		}
	}
	return "", false, errors.New("it is no claim, emptyDir or Secret")
}

func createDir(dir string, mode fs.FileMode, group *int) error {
	err := os.MkdirAll(dir, 0o755)
	if group != nil {
		mode = mode | 0o070 | fs.ModeSetgid
		err = errors.Join(err, os.Chown(dir, 0, *group))
	}
	return errors.Join(err, os.Chmod(dir, mode))
}

// supervise runs the probes. Whatever would make the kubelet restart the container fails the check.
func (k *cluster) supervise(ctx context.Context, p *pod) {
	go func() {
		err := p.Wait()
		if !p.Stopped() {
			k.fail(p.Failure("exited", err))
		}
	}()
	c := p.container()
	restart := func(what string, err error) bool {
		if err != nil {
			k.fail(p.Failure("failed its "+what+" probe", err))
		}
		return err == nil
	}
	k.runProbe(ctx, p, c.Startup, func(err error) bool { restart("startup", err); return false })
	go k.runProbe(ctx, p, c.Liveness, func(err error) bool { return restart("liveness", err) })
	k.runProbe(ctx, p, c.Readiness, func(err error) bool {
		p.isReady.Store(err == nil)
		return true
	})
}

// runProbe reports each success, and each failure beyond the threshold, for as long as report returns true.
func (k *cluster) runProbe(ctx context.Context, p *pod, probe *probe, report func(error) bool) {
	if probe == nil {
		report(nil)
		return
	}
	client := http.Client{
		Timeout:   seconds(probe.Timeout, 1),
		Transport: &http.Transport{DialContext: k.network.Dial, DisableKeepAlives: true},
	}
	url := strings.ToLower(cmp.Or(probe.HTTP.Scheme, "HTTP")) + "://" +
		net.JoinHostPort(p.Host.IP, p.container().port(probe.HTTP.Port)) + probe.HTTP.Path
	failures := 0
	delay := seconds(probe.Delay, 0) - time.Since(p.started)
	for pause := delay; timing.Sleep(ctx, pause); pause = seconds(probe.Period, 10) {
		resp, err := client.Get(url)
		if err == nil {
			err = resp.Body.Close()
			if resp.StatusCode >= http.StatusBadRequest {
				err = fmt.Errorf("%s: %s", url, resp.Status)
			}
		}
		failures++
		if err == nil {
			failures = 0
		}
		decided := err == nil || failures >= cmp.Or(probe.Failures, 3)
		if ctx.Err() != nil || (decided && !report(err)) {
			return
		}
	}
}
