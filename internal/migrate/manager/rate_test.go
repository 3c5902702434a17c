package manager

import (
	"testing"
	"time"

	"ottla/internal/protocol/migrate"
)

func TestRateChangesWithoutTheSource(t *testing.T) {
	run(t, func(f *fixture) {
		f.do(migrate.Start, "mail")
		start := func(rate int64, secret string, topics ...string) *migrate.Response {
			r := f.request(migrate.Start, topics...)
			r.BytesPerSecond, r.Source = &rate, f.connection(secret)
			return f.send(r, time.Minute)
		}
		stored := func() int64 { return f.manager.sources()[f.manager.copies()[0].Source].BytesPerSecond }
		for rate, outage := range []string{"refused", "frozen"} {
			f.setOutage(outage)
			resp := start(int64(rate+1), password, "mail")
			f.has(resp.Warnings, "only the rate was changed")
			if resp.Error != "" || stored() != int64(rate+1) {
				f.Fatalf("%s: the rate is %d: %+v", outage, stored(), resp)
			}
		}
		for _, resp := range []*migrate.Response{start(9, "another", "mail"), start(9, password, "mail", "other")} {
			if resp.Error == "" || stored() == 9 {
				f.Fatalf("a start that needs the source has succeeded: %+v", resp)
			}
		}
	})
}
