package manager

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// reportStatus makes the source respond to each request for its own status.
func (f *fixture) reportStatus(status migrate.Response) {
	f.source.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.source.KeepControl()
		resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		content, err := json.Marshal(status)
		resp.UnknownTags.Set(migrate.Tag, content)
		return resp, err, true
	})
}

func TestPartialSourceNeedsChoice(t *testing.T) {
	run(t, func(f *fixture) {
		// With kfake's low epochs, the source counts as a standby only because a restore from it is running.
		f.do(migrate.Start, "other")
		for key, s := range f.manager.sources() {
			s.Restore = migrate.FromStandby
			f.must(f.catalog.SetEntries(catalog.TableSources, []catalog.Entry{{Key: key, Value: encode(s)}}))
		}
		f.reportStatus(migrate.Response{Topics: []migrate.Topic{{Name: "mail", State: migrate.Copying, Lag: new(int64(570))}}})
		const lack = "lacks at least 570 offsets"
		f.has(f.do(migrate.Check, "mail").Topics[0].Problem, lack, "--accept records")
		f.has(f.send(f.request(migrate.Start, "mail"), time.Minute).Error, "nothing was started", lack)
		f.equal("[other]", f.manager.copies().names())

		accepting := f.request(migrate.Start, "mail")
		accepting.Accept = []migrate.Kind{migrate.OfRecords}
		f.has(f.succeed(accepting, time.Minute).Differences, lack)
		f.do(migrate.Start, "mail") // The choice is made once.
		f.has(f.succeed(f.request(migrate.Finish, "mail"), time.Minute).Differences, lack)
	})
}

func TestCompletenessOfSource(t *testing.T) {
	until := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	one := func(state migrate.State, lag int64, until time.Time) migrate.Response {
		return migrate.Response{Topics: []migrate.Topic{{Name: "old", State: state, Lag: &lag, CompleteUntil: until}}}
	}
	for name, c := range map[string]struct {
		origin migrate.Origin
		status migrate.Response
		want   string // "" for no difference
	}{
		"caught up":             {migrate.FromStandby, one(migrate.Copying, 0, until), "copy is complete until 2026-05-01"},
		"behind":                {migrate.FromStandby, one(migrate.Stopped, 3, until), "lacks at least 3 offsets"},
		"never caught up":       {migrate.FromStandby, one(migrate.Copying, 0, time.Time{}), "records of any age"},
		"no copy":               {migrate.FromStandby, migrate.Response{}, "reports no copy"},
		"no status":             {migrate.FromStandby, migrate.Response{Error: "denied"}, "failed to read the status"},
		"a backup of a standby": {migrate.FromBackup, one(migrate.Copying, 3, until), "lacks at least 3 offsets"},
		"a backup after a move": {migrate.FromBackup, one(migrate.Finished, 3, until), ""},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.reportStatus(c.status)
				source := migrate.Source{Restore: c.origin, Rename: migrate.Rename{From: "old", To: "new"}}
				l := &link{survey: survey.New(f.client), source: source}
				topics := map[string]survey.Topic{"new": {HighestEpoch: migrate.EpochMargin}}
				got := adviseCompleteness(f.Context(), l, []string{"new"}, topics)
				f.has(got, c.want)
				f.equal("true", (len(got) == 0) == (c.want == ""))
			})
		})
	}
}
