package migratecmd

import (
	"slices"
	"strings"
	"testing"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/cli/connect"
	"ottla/internal/protocol/migrate"
)

func TestAdviceForTheLoginOfASource(t *testing.T) {
	got := withSourceAdvice("set the credentials with --from-config or --from-set (is SASL missing?)")
	if want := "--from-set user=NAME --from-set pass=PASSWORD --from-set sasl.mechanism="; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestExposedTargets(t *testing.T) {
	for address, want := range map[string]bool{"localhost": false, "[::1]:1": false, "SSL://remote": false, "localhost,remote": true} {
		f := connect.Flags{Bootstrap: address, Given: func(string) bool { return false }}
		if m := (migration{Client: &connect.Client{Flags: f, Env: &cmdenv.Env{}}}); m.isExposed() != want {
			t.Errorf("%s: want exposed = %v", address, want)
		}
	}
}

func TestMigrateListsEachSettingOnce(t *testing.T) {
	got := itemLines([]migrate.Item{
		{Kind: "setting", Name: "a: retention.ms=1"}, {Kind: "setting", Name: "a: segment.ms=2"},
		{Kind: "setting", Name: "b: retention.ms=1"}, {Kind: "setting", Name: "b: x", Reason: "unknown"},
	})
	want := []string{"setting retention.ms=1 of a, b", "setting segment.ms=2 of a", "setting x of b: unknown"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStatusPromisesNoRetryForADeletedTopic(t *testing.T) {
	m := &migration{Client: &connect.Client{Env: &cmdenv.Env{Out: &cmdenv.CountedWriter{}}}}
	for other, want := range map[string]string{"": "only copy", "no contact": "keeps retrying"} {
		var out strings.Builder
		topics := []migrate.Topic{
			{Name: "a", State: migrate.Copying, Problem: migrate.DeletedOnSource},
			{Name: "b", State: migrate.Copying, Problem: other},
		}
		migrationReport{m, &migrate.Response{Topics: topics}, &out}.afterStatus()
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q in it", out.String(), want)
		}
	}
}
