package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
	"ottla/internal/storage/layout"
)

// beatEvery writes the heartbeats of a broker until stop is called. The function entry gets the number of the beat.
func (s *testStore) beatEvery(interval time.Duration, id int32, entry func(beat int64) member.Entry) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for beat := int64(0); ctx.Err() == nil; beat++ {
			e := entry(beat)
			e.Format, e.ID, e.Beat = 1, id, uint64(beat)
			text, _ := json.Marshal(e)
			if err := s.Put(s.t.Context(), fmt.Sprint("b/", id), text); err != nil {
				s.t.Error(err)
			}
			timing.Sleep(ctx, interval)
		}
	})
	synctest.Wait()
	return func() { cancel(); running.Wait() }
}

// busyAfterADay returns the heartbeat of a broker that was idle for a day. It has since served volume 1 for the given
// seconds, with 10 commits and 1 MiB in each. Like those of earlier versions, the heartbeat has no Millis.
func busyAfterADay(seconds int64) member.Entry {
	requests, uptime := map[string]int64{"create": 10 * seconds}, 86400+seconds
	return member.Entry{State: member.StandsBy, Splits: true, Seconds: uptime, Requests: requests, Volumes: []member.VolumeEntry{
		{
			Share: layout.Share{Number: 1, Modulus: 3}, Epoch: 2,
			Traffic: volume.Traffic{Seconds: uptime, Bytes: seconds << 20, Requests: requests},
		},
		{Share: layout.Share{Number: 2, Modulus: 3}},
	}}
}

// TestStatusOfVolumes checks that only a live broker with the newest epoch counts as an owner.
func TestStatusOfVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		s.split(2, 3)
		s.must(volume.Grow(t.Context(), s, 3, 6))
		stop := s.beatEvery(3*time.Second, 7, func(beat int64) member.Entry { return busyAfterADay(3 * beat) })
		s.run("cluster status", 0, "broker 7  serves volumes 1,2", "volume 0 of 3  no live owner", "volume 2 of 3  no live owner",
			"volume 1 of 3  broker 7  epoch 2  writes 1", "10.0 requests/s  $4.32 a day", "growing to 6")
		s.run("cluster status -o json", 0, `"state": "stands by"`, `"owner": null`, `"owner": 7`, `"bytes_per_second": 1048576`)
		stop()
		s.run("cluster status", 0, "no broker is serving", "volume 1 of 3  no live owner", "requests unknown")
		s.run("cluster status --measure -1s", 2, "must not be negative")
	})
}

func TestStatusShowsPresentRates(t *testing.T) {
	const busy, unknown = "10.0 requests/s  $4.32 a day", "load unknown  cost unknown"
	for name, c := range map[string]struct {
		interval      time.Duration
		entry         func(beat int64) member.Entry
		flags         string
		volume, total string
	}{
		"busy after an idle day": {
			3 * time.Second, func(beat int64) member.Entry { return busyAfterADay(3 * beat) },
			"", busy, "requests $4.32 at the rate of the last 3 s",
		},
		"idle after a busy day": {3 * time.Second, func(beat int64) member.Entry {
			e := busyAfterADay(86400)
			e.Seconds += 3 * beat
			e.Volumes[0].Traffic.Seconds = e.Seconds
			return e
		}, "", "0.0 requests/s  $0.00 a day", "requests $0.00"},
		"whole seconds are imprecise": {3 * time.Second, func(beat int64) member.Entry {
			e := busyAfterADay(3 * beat)
			e.Seconds, e.Millis = e.Seconds+beat, e.Seconds*1000
			return e
		}, "", busy, "requests $4.32"},
		"frequent heartbeats": {
			time.Second, func(beat int64) member.Entry { return busyAfterADay(beat) },
			"", busy, "of the last 2 s",
		},
		"a burst in each minute": {3 * time.Second, func(beat int64) member.Entry {
			e := busyAfterADay(60 * ((beat + 10) / 20))
			e.Seconds = 3 * beat
			return e
		}, "--measure 58s", busy, "requests $4.32 at the rate of the last 60 s"},
		"a restart": {3 * time.Second, func(beat int64) member.Entry {
			e := busyAfterADay(3 * beat)
			e.Process = uint64(beat)
			return e
		}, "", unknown, "requests unknown"},
		"a takeover": {3 * time.Second, func(beat int64) member.Entry {
			e := busyAfterADay(3 * beat)
			e.Volumes[0].Epoch += int32(beat)
			return e
		}, "", unknown, "requests $4.32"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestStore(t, disk.NewMem())
				s.split(2, 3)
				defer s.beatEvery(c.interval, 7, c.entry)()
				timing.Sleep(t.Context(), time.Millisecond) // so that no poll coincides with a heartbeat
				s.run("cluster status "+c.flags, 0, c.volume, c.total)
			})
		})
	}
}

func TestStatusShowsFitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestStore(t, disk.NewMem())
		s.split(2)
		controller := member.Entry{State: member.Serves, Splits: true, Volumes: []member.VolumeEntry{{Share: layout.Whole, Epoch: 9}}}
		check := func(inJSON string, inText ...string) {
			t.Helper()
			defer s.beatEvery(3*time.Second, 7, func(int64) member.Entry { return controller })()
			s.run("cluster status", 0, inText...)
			if out := strings.Join(strings.Fields(s.run("cluster status -o json", 0)), " "); !strings.Contains(out, inJSON) {
				t.Errorf("the JSON lacks %s:\n%s", inJSON, out)
			}
		}
		check(`"fitness": null`, "are unknown: the controller, broker 7, does not report them")
		controller.Fitness = &member.Fitness{}
		check(`"fitness": { "unfit": {}, "differences": [] }`, "has found no unfit broker")
		controller.Fitness.Problem = "no space" // at level 1, no controller judges the brokers
		check(`"unfit": { "7": "no space" }`, "broker 7 is unfit: no space")
		controller.Fitness.Problem, controller.Unfit = "", map[int32]string{7: membership.CutOff, 9: membership.CutOff}
		kill := s.beatEvery(3*time.Second, 9, func(int64) member.Entry { return member.Entry{State: member.StandsBy} })
		timing.Sleep(t.Context(), 4*time.Second)
		kill()
		check(`"unfit": { "7": "`+membership.CutOff+`" },`, "broker 7 is unfit: "+membership.CutOff)
		controller.Unfit, controller.Differences = map[int32]string{8: "its disk is full"}, []string{"a is 1 or 2", "b is \x1b[2J"}
		check(`"fitness": { "unfit": { "8": "its disk is full" }, "differences": [ "a is 1 or 2",`,
			"broker 8 is unfit: its disk is full", "settings differ: a is 1 or 2", `b is \x1b[2J`)

		s.run("cluster status", 0, "are unknown: there is no live controller")
		controller.Volumes[0].Epoch = 0 // it was replaced
		check(`"fitness": null`, "are unknown: there is no live controller")
	})
}
