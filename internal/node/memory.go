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
	// reserveBytesMin is the least that the runtime leaves of a supported limit. The program's code takes about 50 MiB
	// of any limit, and the runtime exceeds its own in a burst.
	reserveBytesMin = 128 << 20
	// reserveShareMax is the most that this reserve takes of a limit below the supported ones.
	reserveShareMax = 0.25
	// runtimeBytesMin keeps a limit in the wrong unit from making the garbage collector run all the time.
	runtimeBytesMin = 64 << 20
	// scaleMin is the smallest part of their full size that buffers get.
	scaleMin = 1.0 / 32
	// excessBytesMax caps the excess of one setting, so that the sum of all cannot overflow.
	excessBytesMax = 1 << 50
	// responseBytesMin is the least memory for the responses of all connections.
	responseBytesMin = 16 << 20
)

// scaledKeys are the settings that shrink with the limit, each with its lowest value. The stores of groups keep
// more than their share, because they are small, and much slower with less.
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
	limit := readMemoryLimit(c, root, logger)
	if limit.bytes == 0 && goLimit == 0 {
		return c, 0
	}
	runtimeBytes = cmp.Or(goLimit, limit.forRuntime())

	goLimitIsTighter := goLimit > 0 && (limit.bytes == 0 || goLimit < limit.available)
	if goLimitIsTighter {
		limit = memoryLimit{bytes: goLimit, available: goLimit, source: "GOMEMLIMIT"}
	} else if goLimit > limit.bytes {
		logger.Warn("GOMEMLIMIT exceeds the memory limit, so the broker may be killed; remove or lower it",
			"gomemlimit", size(goLimit), "limit", size(limit.bytes))
	}
	availableMin := roundDownToMiB(runtimePart(memoryLimitMin)) // GOMEMLIMIT is usually a whole number of MiB.
	if limit.available < availableMin {
		logger.Warn("the memory limit is too small, so the broker may be killed under load; raise it",
			"limit", size(limit.bytes), "source", limit.source, "minimum", "512 MiB, or GOMEMLIMIT=410MiB")
	}

	scale := chooseScale(c, limit, logger)
	values, valueAttrs := reducedDefaults(c, scale)
	percent := strconv.Itoa(int(100*scale)) + "%"
	attrs := []any{
		"limit", size(limit.bytes), "source", limit.source, "runtime", size(runtimeBytes), "buffers", percent,
	}
	logger.Info("memory limit", append(attrs, valueAttrs...)...)
	return c.With(values).WithMemoryScale(scale), runtimeBytes
}

// memoryLimit is a limit on the memory of the process.
type memoryLimit struct {
	bytes     int64  // 0 if there is none
	available int64  // the part of bytes to which the buffers are scaled
	source    string // for the log
}

// forRuntime returns the limit for Go's runtime if GOMEMLIMIT is not set.
func (l memoryLimit) forRuntime() int64 {
	reserve := min(reserveBytesMin, int64(float64(l.bytes)*reserveShareMax))
	return max(min(l.available, l.bytes-reserve), runtimeBytesMin)
}

// readMemoryLimit returns the limit of memory.limit.bytes, or else that of the cgroup.
func readMemoryLimit(c *config.Config, root fs.FS, logger *slog.Logger) memoryLimit {
	if bytes := c.Int("memory.limit.bytes"); bytes != 0 {
		return memoryLimit{bytes: bytes, available: runtimePart(bytes), source: "memory.limit.bytes"}
	}
	bytes, err := memory.CgroupLimit(root)
	if err != nil {
		logger.Warn("failed to read the memory limit of the cgroup; set memory.limit.bytes", "error", err)
	}
	return memoryLimit{bytes: bytes, available: runtimePart(bytes), source: "cgroup"}
}

// chooseScale returns the scale of the buffers that the user has not set. They pay for the settings that are larger
// than their share. It warns if that leaves less than half of the memory, and too little for their full size.
func chooseScale(c *config.Config, limit memoryLimit, logger *slog.Logger) memory.Scale {
	excess, keys := explicitExcess(c, scaleFor(limit.available))
	left := limit.available - excess
	if left < min(limit.available/2, runtimePart(memoryLimitFull)) {
		logger.Warn("the configured buffers do not fit the memory limit, so the broker may be killed under load; lower or remove these settings",
			"keys", keys, "limit", size(limit.bytes))
	}
	return scaleFor(left)
}

// reducedDefaults returns the values at scale of the scaledKeys that the user has not set, and the same as fields for
// the log.
func reducedDefaults(c *config.Config, scale memory.Scale) (values map[string]string, attrs []any) {
	values = map[string]string{}
	for _, k := range scaledKeys {
		if scale.Reduced() && hasDefault(c, k.name) {
			bytes := scale.Of(defaultConfig.Int(k.name), k.floor)
			values[k.name] = strconv.FormatInt(bytes, 10)
			attrs = append(attrs, k.name, bytes)
		}
	}
	return values, attrs
}

// hasDefault reports whether a key of the broker is still at its default.
func hasDefault(c *config.Config, key string) bool {
	v, _ := c.Lookup(key)
	return v.Origin == config.FromDefault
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
		switch {
		case key == "queued.max.request.bytes" && hasDefault(c, key):
			// The largest request can still exceed it; see inFlightBytes. The scale allows for its default size.
			key = "socket.request.max.bytes"
			share = max(share, defaultConfig.Int(key))
		case key == "fetch.max.bytes": // Only a response that is larger than the memory for all of them adds to that.
			share = responseBytes(scale)
		}
		if over := c.Int(key) - share; over > 0 && !hasDefault(c, key) {
			excess += min(over, excessBytesMax)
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
func responseBytes(scale memory.Scale) int64 {
	return scale.Of(server.ResponseBytesMaxDefault, responseBytesMin)
}

// scaled returns the size of a buffer of which each volume has one.
func (h *home) scaled(full, floor int64) int64 {
	return h.config.MemoryScale().Each(int64(h.share.Modulus), full, floor)
}
