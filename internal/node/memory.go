package node

import (
	"cmp"
	"io/fs"
	"log/slog"
	"math"
	"strconv"

	"ottla/internal/base/memory"
	"ottla/internal/node/config"
	"ottla/internal/protocol/server"
)

const (
	// memoryLimitMin is the smallest supported limit of the process, in bytes.
	memoryLimitMin = 512 << 20
	// memoryLimitFull is the limit from which buffers have their full size, in bytes.
	memoryLimitFull = 4 << 30
	// runtimeShare is the part of the limit that Go's runtime gets. The rest is for the program's code and the kernel.
	runtimeShare = 0.8
	// runtimeBytesMin keeps a limit in the wrong unit from making the garbage collector run all the time.
	runtimeBytesMin = 64 << 20
	scaleMin        = 1.0 / 32
)

// scaledKeys are the settings that shrink with the limit, each with its lowest value. The stores of producers and
// groups keep more than their share, because they are small, and much slower with less.
var scaledKeys = []struct {
	name  string
	floor int64
}{
	{"queued.max.request.bytes", 32 << 20},
	{"fetch.max.bytes", 4 << 20},
	{"log.cleaner.dedupe.buffer.size", 8 << 20},
	{"producer.state.memory.bytes", 16 << 20},
	{"group.state.memory.bytes", 8 << 20},
	{"share.state.memory.bytes", 16 << 20},
}

// FitMemory returns a configuration whose buffers fit the memory limit, and the limit for Go's runtime. It logs the
// result. goLimit is GOMEMLIMIT, or 0, and root is the file system with the cgroups. Without any limit, it returns c
// and 0.
func FitMemory(
	c *config.Config, goLimit int64, root fs.FS, logger *slog.Logger,
) (_ *config.Config, runtimeBytes int64) {
	limit := c.Int("memory.limit.bytes")
	source := "memory.limit.bytes"
	if limit == 0 {
		var err error
		source = "cgroup"
		if limit, err = memory.CgroupLimit(root); err != nil {
			logger.Warn("failed to read the memory limit of the cgroup; set memory.limit.bytes", "error", err)
		}
	}
	if limit == 0 && goLimit == 0 {
		return c, 0
	}
	runtimeBytes = cmp.Or(goLimit, max(runtimePart(limit), runtimeBytesMin))
	available := runtimePart(limit)
	switch {
	case goLimit > 0 && (limit == 0 || goLimit < available):
		limit = goLimit
		available = goLimit
		source = "GOMEMLIMIT"
	case goLimit > limit:
		logger.Warn("GOMEMLIMIT exceeds the memory limit, so the broker may be killed; remove or lower it",
			"gomemlimit", size(goLimit), "limit", size(limit))
	}
	if available < roundDownToMiB(runtimePart(memoryLimitMin)) { // GOMEMLIMIT is usually a whole number of MiB.
		logger.Warn("the memory limit is too small, so the broker may be killed under load; raise it",
			"limit", size(limit), "source", source, "minimum", "512 MiB, or GOMEMLIMIT=410MiB")
	}
	// The other buffers pay for settings that are larger than their share.
	excess, keys := explicitExcess(c, scaleFor(available))
	if available-excess < min(available/2, runtimePart(memoryLimitFull)) {
		logger.Warn("the configured buffers do not fit the memory limit, so the broker may be killed under load; lower or remove these settings", "keys", keys, "limit", size(limit))
	}
	scale := scaleFor(available - excess)
	values := map[string]string{}
	percent := strconv.Itoa(int(100*scale)) + "%"
	attrs := []any{"limit", size(limit), "source", source, "runtime", size(runtimeBytes), "buffers", percent}
	for _, k := range scaledKeys {
		n := scale.Of(defaultConfig.Int(k.name), k.floor)
		if v, _ := c.Lookup(k.name); v.Origin == config.FromDefault && scale.Reduced() {
			values[k.name] = strconv.FormatInt(n, 10)
			attrs = append(attrs, k.name, n)
		}
	}
	logger.Info("memory limit", attrs...)
	return c.With(values).WithMemoryScale(scale), runtimeBytes
}

// defaultConfig has the sizes that the scale reduces.
var defaultConfig = config.Default()

func runtimePart(limit int64) int64 { return int64(float64(limit) * runtimeShare) }

func roundDownToMiB(bytes int64) int64 { return bytes &^ (1<<20 - 1) }

// scaleFor returns the scale of the buffers if the runtime may use the given number of bytes.
func scaleFor(available int64) memory.Scale {
	const steps = 1024 // for round sizes
	share := math.Round(steps*float64(available)/float64(runtimePart(memoryLimitFull))) / steps
	return memory.Scale(min(max(share, scaleMin), 1))
}

// explicitExcess returns by how many bytes the user's settings exceed the sizes that they would have at the given
// scale, and the keys that do.
func explicitExcess(c *config.Config, scale memory.Scale) (excess int64, keys []string) {
	for _, k := range scaledKeys {
		key := k.name
		share := scale.Of(defaultConfig.Int(k.name), k.floor)
		v, _ := c.Lookup(key)
		switch key {
		case "queued.max.request.bytes":
			if v.Origin == config.FromDefault { // The scale allows for the default size of the largest request.
				key = "socket.request.max.bytes"
				share = max(share, defaultConfig.Int(key))
				v, _ = c.Lookup(key)
			}
		case "fetch.max.bytes": // Only a response that is larger than the memory for all of them adds to that.
			share = responseBytes(scale)
		}
		if over := c.Int(key) - share; v.Origin != config.FromDefault && over > 0 {
			// The minimum prevents an overflow.
			excess += min(over, 1<<50)
			keys = append(keys, key)
		}
	}
	return excess, keys
}

// inFlightBytes returns the memory for all requests. Under a memory limit, queued.max.request.bytes may be less than
// the largest request, and then limits only the small ones.
func inFlightBytes(c *config.Config) int64 {
	return max(c.Int("queued.max.request.bytes"), c.Int("socket.request.max.bytes"))
}

// responseBytes returns the memory for the responses of all connections.
func responseBytes(scale memory.Scale) int64 { return scale.Of(server.ResponseBytesMaxDefault, 16<<20) }

// scaled returns the size of a buffer of which each volume has one.
func (h *home) scaled(full, floor int64) int64 {
	return h.config.MemoryScale().Each(int64(h.share.Modulus), full, floor)
}
