package manager

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/migrate"
)

func TestStatusOfFormerPrimaryNamesUncopiedTopics(t *testing.T) {
	run(t, func(f *fixture) {
		f.startStandby("mail.*")
		f.complete()
		f.setOutage("refused")
		f.must(f.source.CreateTopic("mail3", 1, nil))
		f.must(f.client.ProduceSync(f.Context(), &kgo.Record{Topic: "mail3"}).FirstErr())
		f.succeed(f.force(".*"), time.Minute)
		f.setOutage("")
		r := f.request(migrate.Status)
		r.Source = f.connection(password)
		f.has(f.succeed(r, time.Minute).Warnings,
			"mail3: this cluster has no copy of the topic, which has 1 offset", "empty on the source: other")

		warnings := fmt.Sprint(f.do(migrate.Status).Warnings)
		f.equal("true false", strings.Contains(warnings, "mail3"), strings.Contains(warnings, "other"))
		f.equal("[]", f.do(migrate.Status, "mail").Warnings)
	})
}
