package node

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/fstest"

	"ottla/internal/base/memory"
	"ottla/internal/node/config"
)

func TestFitMemory(t *testing.T) {
	const (
		mib    = 1 << 20
		small  = "memory.limit.bytes=536870912"
		dedupe = "log.cleaner.dedupe.buffer.size"
		queued = "queued.max.request.bytes"
	)
	type sizes = map[string]int64
	for _, c := range []struct {
		name, set, cgroup string
		goLimit, runtime  int64 // in MiB
		scale             memory.Scale
		want              sizes // in MiB
		warning           string
	}{
		{name: "no limit", cgroup: "max", want: sizes{dedupe: 128, queued: 128}},
		{name: "large", set: "memory.limit.bytes=4294967296", runtime: 3276, scale: 1, want: sizes{dedupe: 128, queued: 128}},
		{name: "setting", set: small, cgroup: "9999999999", runtime: 384, scale: 0.125,
			want: sizes{dedupe: 16, queued: 32, "producer.state.memory.bytes": 48}},
		{name: "cgroup", cgroup: "1073741824", runtime: 819, scale: 0.25, want: sizes{dedupe: 32}},
		{name: "GOMEMLIMIT", cgroup: "1073741824", goLimit: 410, runtime: 410, scale: 0.125},
		{name: "GOMEMLIMIT alone", goLimit: 8000, runtime: 8000, scale: 1},
		{name: "GOMEMLIMIT above", set: small, goLimit: 600, runtime: 600, scale: 0.125, warning: "GOMEMLIMIT exceeds"},
		{name: "too small", cgroup: "268435456", runtime: 192, scale: 0.0625, warning: "too small"},
		{name: "wrong unit", set: "memory.limit.bytes=512", runtime: 64, scale: scaleMin, warning: "too small"},
		{name: "explicit", set: small + " " + dedupe + "=134217728", runtime: 384, scale: 0.091, want: sizes{dedupe: 128}},
		{name: "large requests", set: small + " socket.request.max.bytes=1073741824", runtime: 384, scale: scaleMin,
			warning: "keys=[socket.request.max.bytes]"},
		{name: "explicit above", set: small + " producer.state.memory.bytes=1073741824", runtime: 384, scale: scaleMin,
			want: sizes{"producer.state.memory.bytes": 1024}, warning: "keys=[producer.state.memory.bytes]"},
		{name: "bad cgroup", cgroup: "x", warning: "failed to read"},
	} {
		t.Run(c.name, func(t *testing.T) {
			given, err := config.Load(config.Input{Set: strings.Fields(c.set)})
			if err != nil {
				t.Fatal(err)
			}
			root := fstest.MapFS{
				"proc/self/cgroup":    {Data: []byte("0::/\n")},
				"proc/self/mountinfo": {Data: []byte("30 25 0:26 / /cg rw - cgroup2 cgroup2 rw\n")},
				"cg/memory.max":       {Data: []byte(c.cgroup)},
			}
			var out bytes.Buffer
			got, runtime := FitMemory(given, c.goLimit*mib, root, slog.New(slog.NewTextHandler(&out, nil)))
			if d := got.MemoryScale() - c.scale; runtime/mib != c.runtime || max(d, -d) > 0.001 {
				t.Errorf("runtime %d MiB and scale %v, want %d and %v", runtime/mib, got.MemoryScale(), c.runtime, c.scale)
			}
			for key, want := range c.want {
				if n := (got.Int(key) + mib/2) / mib; n != want {
					t.Errorf("%s is %d MiB, want %d", key, n, want)
				}
			}
			if inFlightBytes(got) < got.Int("socket.request.max.bytes") {
				t.Error("the largest request does not fit")
			}
			log := out.String()
			if strings.Count(log, "WARN") != min(len(c.warning), 1) || !strings.Contains(log, c.warning) ||
				int64(strings.Count(log, "INFO")) != min(c.runtime, 1) {
				t.Errorf("want the warning %q, and the limit once, in:\n%s", c.warning, log)
			}
		})
	}
}
