package manager

import (
	"testing"
	"time"

	"ottla/internal/protocol/migrate"
)

func TestDeletedTopicKeepsItsOwnTime(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.pass(time.Minute)
		f.must(f.source.DeleteTopic("mail"))
		deleted := time.Now()
		for range 2 {
			f.pass(2 * storeInterval)
			if until := f.localStatus().Standbys[0].CompleteUntil; time.Since(until) > time.Minute {
				f.Fatalf("the time of the standby is frozen at %v", until)
			}
			own := f.mail().CompleteUntil
			f.equal("false false", own.IsZero(), own.After(deleted))
			f.crash()
		}
	})
}

func TestSourceWithoutTheTopicsAdvancesNothing(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.pass(time.Minute)
		f.must(f.source.DeleteTopic("mail"))
		f.must(f.source.DeleteTopic("mail2"))
		lost := time.Now()
		f.pass(time.Minute)
		for kind, at := range f.localStatus().Standbys[0].Verified {
			if at.After(lost) {
				f.Fatalf("an empty source has advanced the time of %s", kind)
			}
		}
		f.must(f.source.CreateTopic("mail3", 1, nil)) // as a client does after the loss
		f.pass(time.Minute)
		s := f.localStatus().Standbys[0]
		if s.CompleteUntil.After(lost) || s.Verified[migrate.OfRecords].After(lost) {
			f.Fatalf("a new topic has advanced the time to %v", s.CompleteUntil)
		}
		for kind, at := range s.Verified {
			if at.After(lost) {
				f.Fatalf("a new topic has advanced the time of %s", kind)
			}
		}
	})
}

// A round does not follow a stopped copy, but that does not show that the source still has its topic.
func TestStoppedCopyDoesNotVouchForEmptySource(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.pass(time.Minute)
		first := f.manager.copies()[:1]
		f.must(f.manager.stop(first, func(topicCopy) stopReason { return stopReason{migrate.CodeOther, "the logs differ"} }))
		f.pass(time.Minute)
		f.must(f.source.DeleteTopic("mail"))
		f.must(f.source.DeleteTopic("mail2"))
		lost := time.Now()
		f.pass(time.Minute)
		for kind, at := range f.localStatus().Standbys[0].Verified {
			if at.After(lost) {
				f.Errorf("a stopped copy has advanced the time of %s", kind)
			}
		}
	})
}
