//go:build e2e

package migrate

import (
	"os"
	"os/exec"
	"slices"
	"strings"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

var siteSecurity = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// site is a single broker, or a cluster with a volume for each broker.
type site struct {
	*side
	cluster *harness.Cluster
}

func (t *trial) startSite(name string, brokers int, settings ...string) *site {
	c := &harness.Cluster{Binary: t.Binary, Dir: t.File(name)}
	if brokers > 1 {
		c.Store = t.File(name + "-store")
		settings = append(slices.Clone(settings), "store.volumes=2")
	}
	return t.serve(c, brokers, settings...)
}

// serve starts brokers on the data of c.
func (t *trial) serve(c *harness.Cluster, brokers int, settings ...string) *site {
	t.Must(os.MkdirAll(c.Dir, 0o755))
	t.Cleanup(func() { _ = c.Close() }) // A crash has already failed the clients.
	for range brokers {
		o := harness.Options{Settings: slices.Concat(fewShards, siteSecurity, settings)}
		t.Must(harness.FreeAddresses(&o.HTTP))
		_, err := c.AddWith(t.Ctx, o)
		t.Must(err)
	}
	s := &site{t.connect(c.Addresses()...), c}
	s.Await("all brokers", func() error {
		listed, err := s.admin.ListBrokers(s.Ctx)
		return e2e.Unless(err == nil && len(listed) == brokers, "the metadata has %v: %v", listed, err)
	})
	return s
}

func (s *site) isCluster() bool { return s.cluster.Store != "" }

func (s *site) kill() {
	for _, b := range s.cluster.Brokers {
		b.Kill()
	}
}

// restart kills the given brokers, or all, and starts them again.
func (s *site) restart(only ...int) {
	for i := range s.cluster.Brokers {
		if len(only) == 0 || slices.Contains(only, i) {
			s.Must(s.cluster.Relaunch(i))
		}
	}
	for _, b := range s.cluster.Brokers {
		s.Must(b.AwaitMetadata(s.Ctx, b.Address))
	}
}

// ottla runs a client command, whose arguments are separated by spaces. Its input is a password.
func (s *side) ottla(line string) string {
	cmd := exec.CommandContext(s.Ctx, s.Binary, append(strings.Fields(line), "-b", s.bootstrap())...)
	cmd.Stdin = strings.NewReader(password + "\n")
	out, err := cmd.CombinedOutput()
	s.Require(err == nil, "%s: %v\n%s", cmd, err, out)
	return string(out)
}

// access lists the users, ACLs and quotas.
func (s *side) access() string {
	return s.ottla("user list") + s.ottla("acl list") + s.ottla("quota list")
}

// committed returns a group's offset for partition 0 of a topic, or -1.
func (s *side) committed(group, topic string) (offset int64) {
	s.Await("the offsets of "+group, func() error {
		offsets, err := s.admin.FetchOffsets(s.Ctx, group)
		if o, found := offsets.Lookup(topic, 0); found {
			offset = o.At
		} else {
			offset = -1
		}
		return err
	})
	return offset
}
