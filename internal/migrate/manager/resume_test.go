package manager

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
)

// importSource stops the copies as an import of the source does. The volumes then find every log continued, except for
// the partition of mail with the index lost.
func (f *fixture) importSource(lost int32) {
	f.restoreSource()
	f.pass(time.Minute)
	f.equal("[stopped stopped]", f.states())
	mail, _ := f.catalog.Topic("mail")
	f.with(func() {
		f.onReport = func(call string, p *migrate.Progress) {
			p.Continued = call == "Verify" && (p.Topic != mail.ID || p.Partition != lost)
		}
	})
}

func (f *fixture) resume(topics string, accept ...migrate.Kind) *migrate.Response {
	r := f.request(migrate.Resume, topics)
	r.Accept = accept
	return f.send(r, time.Minute)
}

func TestResumeContinuesAfterImport(t *testing.T) {
	run(t, func(f *fixture) {
		f.startNearRestore()
		f.importSource(-1)
		f.has(f.resume("mail").Error, "also select mail2")
		for range 2 {
			f.equal("[copying copying]", f.resume("mail.*").Error, f.states())
		}
		f.produce(f.client, 1)
		f.crash()
		f.pass(time.Minute)
		f.complete()
		f.equal("2", f.committed()["billing mail"])
	})
}

func TestResumeStoresNewConnection(t *testing.T) {
	run(t, func(f *fixture) {
		f.startNearRestore()
		r := f.request(migrate.Resume, "mail.*")
		r.Source = f.connection("another")
		f.has(f.send(r, time.Minute).Error, "nothing to resume")
		f.importSource(-1)
		f.succeed(r, time.Minute)
		f.pass(time.Minute)
		f.complete()
		f.equal("1 1 false", len(f.manager.sources()), len(f.localStatus().Standbys), f.onDisk(password))
	})
}

func TestResumeRefusesDivergedCopy(t *testing.T) {
	run(t, func(f *fixture) {
		f.startNearRestore()
		f.importSource(1)
		resp := f.resume("mail.*", migrate.Kinds...)
		f.pass(time.Minute)
		if f.states()[0] != migrate.Stopped {
			f.Fatal("a diverged copy was resumed")
		}
		f.has(resp.Error, "the records of mail;")
		f.equal("[stopped stopped] 8", f.states(), f.committed()["billing mail"])
		f.must(f.catalog.DeleteTopic("mail"))
		f.equal("", f.resume("mail.*").Error)
	})
}

func TestResumeNeedsConfirmationOfAccess(t *testing.T) {
	run(t, func(f *fixture) {
		kept, revoked := onMail("a", kmsg.ACLPermissionTypeAllow), onMail("b", kmsg.ACLPermissionTypeAllow)
		s := secure(f, kept)
		f.startNearRestore()
		f.importSource(-1)
		f.with(func() { s.there = append(s.there, revoked) })
		_, err := f.admin.AlterTopicConfigs(f.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("5000")}}, "mail")
		f.must(err)
		resp := f.resume("mail.*")
		f.pass(time.Minute)
		if s.here.Has(revoked) {
			f.Fatal("the rule was followed without a confirmation")
		}
		f.has(resp.Error, "--accept settings,access")
		f.has(resp.Differences, revoked.String(), "the resumed copy adds the rule", "to 5000")
		f.has(f.resume("mail.*", migrate.OfSettings).Error, "--accept access")
		f.equal("", f.resume("mail.*", migrate.OfSettings, migrate.OfAccess).Error)
		f.pass(time.Minute)
		f.equal("true", s.here.Has(revoked))
	})
}

func TestRefusedResumeKeepsConnection(t *testing.T) {
	run(t, func(f *fixture) {
		f.startNearRestore()
		f.importSource(1)
		r := f.request(migrate.Resume, "mail.*")
		r.Source = f.connection("another")
		f.has(f.send(r, time.Minute).Error, "nothing was resumed")
		f.pass(time.Minute)
		f.equal("1 1 true", len(f.manager.sources()), len(f.localStatus().Standbys), f.onDisk(password))
		f.must(f.catalog.DeleteTopic("mail"))
		f.must(f.catalog.DeleteTopic("mail2"))
		f.pass(time.Minute)
		f.equal("1", len(f.localStatus().Standbys))
	})
}

func TestFinishOfAllStoppedCopiesIsASwitch(t *testing.T) {
	for topics, sourceInUse := range map[string]string{"mail2": "true", "mail.*": "false"} {
		run(t, func(f *fixture) {
			f.startNearRestore()
			f.importSource(1)
			f.equal(sourceInUse, f.succeed(f.force(topics), time.Minute).SourceInUse)
		})
	}
}
