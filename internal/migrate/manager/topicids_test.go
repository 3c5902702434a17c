package manager

import (
	"slices"
	"testing"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func TestTopicIDIsKeptIfFree(t *testing.T) {
	for _, kept := range []bool{true, false} {
		run(t, func(f *fixture) {
			if !kept {
				taken := catalog.ImportedTopic{Name: "taken", Partitions: 1, ID: f.source.TopicInfo("mail").TopicID, Import: catalog.Import{EpochBase: 1}}
				f.must(f.catalog.BeginImport([]catalog.ImportedTopic{taken}, catalog.Entry{Key: "s", Value: "{}"}))
			}
			for _, op := range []migrate.Operation{migrate.Check, migrate.Start, migrate.Check} {
				warned := slices.ContainsFunc(f.do(op, "mail").Differences, func(d migrate.Difference) bool {
					return d.Kind == migrate.OfTopics && d.Severity == migrate.Warning && d.Name == "mail"
				})
				if warned == kept {
					f.Fatalf("%s: warned %v", op, warned)
				}
			}
			if topic, _ := f.catalog.Topic("mail"); (topic.ID == f.source.TopicInfo("mail").TopicID) != kept {
				f.Fatalf("the id is %x; kept should be %v", topic.ID, kept)
			}
		})
	}
}
