//go:build e2e

package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

const (
	user     = "mover"
	password = "never-shown-7f3a"
)

// withACLs enables ACLs for all but the plaintext listener, which the trial's own clients use.
var withACLs = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

func fromSecuredKafka(t *trial) {
	var address string
	t.Must(harness.FreeAddresses(&address))
	k := t.launchKafka("kafka", harness.KafkaOptions{
		Version:   "3.9.1",
		Listeners: []string{"SASL_PLAINTEXT://" + address},
		Users:     []string{user + ":" + password},
		Settings: append([]string{"sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=" + scramModule + ";"}, withACLs...),
	})
	source := t.connectKafka(k)
	target := t.startOttla("target", slices.Concat(keepAll, withACLs)...)
	config := t.File("source.properties")
	t.Must(os.WriteFile(config, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"+
		"sasl.jaas.config=%s username=%q password=%q;\n", scramModule, user, password), 0o600))
	from := []string{"--from", address, "--from-config", config}
	start := append([]string{"start", "--topics", allTopics}, from...)

	source.allow(onTopics(user, kadm.OpDescribe, kadm.OpDescribeConfigs))
	source.allow(grant(user, kadm.OpDescribe, kadm.OpDescribeConfigs).Clusters())
	source.allow(grant(user, kadm.OpDescribe).Groups("*"))
	source.allow(onTopics("shop", kadm.OpWrite))
	source.setQuota("shop")
	m := newMove(source, target.side)
	wrongPassword := []string{"--from-set", "user=" + user, "--from-set", "pass=wrong"}
	target.refuses("credentials", slices.Concat(start, wrongPassword)...)
	target.refuses("needs READ", start...)
	read := onTopics(user, kadm.OpRead)
	source.allow(read)
	m.start(from...)
	m.killTarget(target, 2)
	t.Require(len(target.filesWithPassword()) > 0, "the search does not find the stored password")

	_, err := source.admin.DeleteACLs(t.Ctx, read)
	t.Must(err)
	target.awaitProblem(ordersTopic, "needs .*READ")
	source.allow(read)
	m.awaitCopy()

	m.cutOver()
	t.Require(len(target.filesWithPassword()) == 0, "the password remains in %v", target.filesWithPassword())
	t.Must(target.hasACLs(onTopics("shop", kadm.OpWrite)))
	t.Require(target.quotas() == source.quotas(), "the quotas are %s, not %s", target.quotas(), source.quotas())
	t.Logf("the target has the ACL and the quota %s, and no longer the password", target.quotas())
	m.resume()
	m.checkCloseByACL(address, config)
	badSource{t, k, source, target}.truncatedLogs()
	target.stopAndCheck()
}

// checkCloseByACL is like checkClose, for a user that is not a super user.
func (m *move) checkCloseByACL(address, config string) {
	m.source.allow(onTopics(user, kadm.OpWrite))
	m.source.allow(grant(user, kadm.OpAlter).Clusters())
	write := func() error {
		cmd := exec.CommandContext(m.Ctx, m.Binary, "produce", leakTopic, "-b", address, "--config", config)
		cmd.Stdin = strings.NewReader("late\n")
		out, err := cmd.CombinedOutput()
		return e2e.Unless(err == nil, "%v: %s", err, out)
	}
	m.Must(write())
	m.runCloseCommands("--command-config " + config)
	m.Await("the source to close", func() error {
		err := write()
		return e2e.Unless(matches("authoriz|permission", fmt.Sprint(err)), "the result of a write is: %v", err)
	})
	m.Logf("the printed command has closed the source for writes")
}

const scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required"

func grant(name string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + name).AllowHosts("*").
		Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
}

func onTopics(name string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	return grant(name, operations...).Topics("mail.").ResourcePatternType(kadm.ACLPatternPrefixed)
}

func (s *side) allow(acls *kadm.ACLBuilder) {
	_, err := s.admin.CreateACLs(s.Ctx, acls)
	s.Must(err)
	s.Await("new ACLs", func() error { return s.hasACLs(acls) })
}

func (s *side) hasACLs(acls *kadm.ACLBuilder) error {
	results, err := s.admin.DescribeACLs(s.Ctx, acls)
	for _, r := range results {
		err = errors.Join(err, r.Err, e2e.Unless(len(r.Described) == 1, "%d ACLs allow %v", len(r.Described), r.Operation))
	}
	return errors.Join(err, e2e.Unless(len(results) > 0, "no ACL was described"))
}

func (s *side) setQuota(name string) {
	results, err := s.admin.AlterClientQuotas(s.Ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 500_000}}}})
	s.Must(err)
	s.Must(results[0].Err)
}

func (s *side) quotas() string {
	all, err := s.admin.DescribeClientQuotas(s.Ctx, false, nil)
	s.Must(err, e2e.Unless(len(all) > 0, "%s has no quotas", s.bootstrap()))
	return fmt.Sprint(all)
}

// filesWithPassword searches the broker's data directory and its log.
func (s *single) filesWithPassword() (paths []string) {
	for _, root := range []string{s.broker.Data, s.broker.Log} {
		s.Must(filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			var content []byte
			if err == nil && !entry.IsDir() {
				content, err = os.ReadFile(path)
			}
			if bytes.Contains(content, []byte(password)) {
				paths = append(paths, path)
			}
			if errors.Is(err, fs.ErrNotExist) { // The broker is running.
				return nil
			}
			return err
		}))
	}
	return paths
}
