package manager

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// proposeStart sends a start until it has examined the source. It creates the topics only after the next request.
func (f *fixture) proposeStart(r migrate.Request) {
	f.Helper()
	if resp := f.send(r, 0); resp.Pending == "" {
		f.Fatalf("the start has not waited for its client: %+v", resp)
	}
}

func TestStartKeepsTheCopyThatTheStandbyHasJustAdded(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.pass(time.Second) // The follower is between two rounds.
		f.must(f.source.CreateTopic("mail3", 1, nil))
		start := f.request(migrate.Start, ".*")
		start.Standby = new(true)
		f.proposeStart(start)
		f.equal("[mail mail2]", f.manager.copies().names())
		f.pass(twoRounds)
		f.equal("[mail mail2 mail3]", f.manager.copies().names())
		added := f.manager.copies()[2].ID

		f.succeed(start, time.Minute)
		cs := f.manager.copies()
		f.equal("[] [mail mail2 mail3 other] true", f.omissions(), cs.standbys().names(), cs[2].ID == added)
	})
}

func TestLaterOfTwoStartsSetsTheConnection(t *testing.T) {
	run(t, func(f *fixture) {
		later := f.request(migrate.Start, "mail")
		later.Source = f.connection("renewed")
		f.proposeStart(later)
		f.do(migrate.Start, "mail")

		f.succeed(later, time.Minute)
		source := f.manager.sources()[f.manager.copies()[0].Source]
		f.equal("[copying] true", f.states(), sameConnection(source.Connection, *later.Source))
	})
}

func TestStartDoesNotEndAStandbyThatHasJustAppeared(t *testing.T) {
	run(t, func(f *fixture) {
		start := f.request(migrate.Start, "mail")
		f.proposeStart(start)
		f.startStandby("mail")
		f.has(f.send(start, time.Minute).Error, "nothing was started", "repeat the command")
		f.equal("[mail]", f.manager.copies().standbys().names())

		f.do(migrate.Start, "mail")
		f.equal("[mail]", f.manager.copies().standbys().names())
	})
}

func TestStartRejectsAnotherTopicThatHasJustAppeared(t *testing.T) {
	for name, appear := range map[string]func(*fixture){
		"local topic": func(f *fixture) {
			_, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: "mail", Partitions: 1, ReplicationFactor: 1}, false)
			f.must(err)
		},
		"finished copy": func(f *fixture) {
			f.do(migrate.Start, "mail")
			f.succeed(f.force("mail"), time.Minute)
		},
		"copy of a recreated topic": func(f *fixture) {
			f.recreate("mail")
			f.do(migrate.Start, "mail")
		},
		"copy from another cluster": func(f *fixture) {
			r := f.request(migrate.Start, "mail")
			r.Source.Brokers = f.newSource(2, kfake.ClusterID("another"), kfake.SeedTopics(1, "mail")).ListenAddrs()
			f.succeed(r, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				start := f.request(migrate.Start, "mail", "other")
				f.proposeStart(start)
				appear(f)
				f.has(f.send(start, time.Minute).Error, "failed to create the topics", "already exists")
				_, created := f.catalog.Topic("other")
				f.equal("false", created)
			})
		})
	}
}

func TestStandbyKeepsTheCopyThatAStartHasJustAdded(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.pass(time.Second) // The follower is between two rounds.
		f.must(f.source.CreateTopic("mail3", 1, nil))
		key := f.manager.copies()[0].Source
		ctx, cancel := context.WithCancel(f.Context())
		defer cancel()
		l, err := f.manager.connect(ctx, f.manager.sources()[key])
		f.must(err)
		started, err := compile([]string{"mail.*"})
		f.must(err)
		p := &proposal{link: l, selection: migrate.Selection{Standby: true}}
		f.manager.proposeMissing(ctx, &comparison{}, p, started, []string{"mail3"})
		f.equal("1", len(p.fresh))
		f.startStandby("mail.*")

		f.must(f.manager.addToStandby(key, p))
	})
}
