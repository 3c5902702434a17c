package autopsy

import (
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

// A cause is a reason for an OutOfMemoryError other than a full heap: a shortage of another resource, or a place where
// Kafka allocates a buffer whose size comes from a setting, a peer or a file.
type cause struct {
	reason string         // a part of the error's text, in lower case; empty for a buffer
	frames *regexp.Regexp // matches the frames of the trace, joined by spaces; nil for a shortage
	// what names the buffer, and setting is the key that limits its size.
	what, setting         string
	remedy, command, undo string
}

const (
	requestSizeKey = "socket.request.max.bytes"
	directMemory   = "direct buffer memory"
)

// causes is searched in order. The buffers of the network come before direct memory, because a socket reads through a
// direct buffer of the same size, and its thread keeps that buffer. The last cause matches any error.
var causes = []cause{
	{
		reason:  "map failed",
		remedy:  "Double the kernel's limit of memory maps. Each log segment takes two.",
		command: "sysctl -w vm.max_map_count=$((2 * $(sysctl -n vm.max_map_count)))",
		undo:    "sysctl -w vm.max_map_count=$(($(sysctl -n vm.max_map_count) / 2))",
	},
	{
		reason: "native thread",
		remedy: "Raise the broker's limit of threads: ulimit -u, TasksMax of its service, or the process limit of its container.",
	},
	{
		reason: "native memory",
		remedy: "Give the machine more memory, or lower -Xmx. Also check vm.max_map_count, which limits the log segments.",
	},
	{
		reason: "metaspace",
		remedy: "Start the broker without -XX:MaxMetaspaceSize, or with twice as much.",
	},
	{
		reason: "compressed class space",
		remedy: "Start the broker with twice the -XX:CompressedClassSpaceSize (1g by default).",
	},
	{
		frames:  regexp.MustCompile(`NetworkReceive\.read.* kafka\.network\.Processor\.`),
		what:    "the buffer for a request",
		setting: requestSizeKey,
		remedy:  "Look for a client that uses TLS, HTTP or another protocol on a plaintext port, and lower socket.request.max.bytes. The first bytes of a TLS handshake read as a request of 352 MiB.",
	},
	{
		frames:  regexp.MustCompile(`NetworkReceive\.read`),
		what:    "the buffer for a response from another node",
		setting: "replica.fetch.response.max.bytes",
		remedy:  "Check that the broker does not connect in plaintext to a TLS listener of another node, whose reply reads as a response of 336 MiB. Otherwise lower replica.fetch.max.bytes and replica.fetch.response.max.bytes.",
	},
	{
		reason: directMemory,
		remedy: "Start the broker with a larger -XX:MaxDirectMemorySize (the size of the heap by default).",
	},
	{
		frames:  regexp.MustCompile(`SkimpyOffsetMap\.<init>`),
		what:    "the log cleaner's buffer",
		setting: cleanerBufferKey,
		remedy: "Start the broker with a larger heap, such as 1g, or lower " +
			cleanerBufferKey + " in server.properties.",
	},
	{
		frames:  regexp.MustCompile(`Cleaner\.(<init>|growBuffers)`),
		what:    "the log cleaner's buffers for reading and writing",
		setting: "log.cleaner.io.buffer.size",
		remedy:  "Lower log.cleaner.io.buffer.size and the max.message.bytes of compacted topics, or start the broker with a larger heap.",
	},
	{
		frames:  regexp.MustCompile(`[dD]ownConver`),
		what:    "the conversion of records for an old consumer",
		setting: "message.downconversion.enable",
		remedy:  "Upgrade the consumers that are older than Kafka 0.11, or lower their max.partition.fetch.bytes.",
	},
	{
		frames:  regexp.MustCompile(`[lL]oadGroupsAndOffsets|CoordinatorLoaderImpl`),
		what:    "the buffer for loading a coordinator's state",
		setting: "offsets.load.buffer.size",
		remedy:  "Lower offsets.load.buffer.size and transaction.state.log.load.buffer.size, or start the broker with a larger heap.",
	},
	{
		frames:  regexp.MustCompile(`loadTransactionMetadata`),
		what:    "the buffer for loading transactions",
		setting: "transaction.state.log.load.buffer.size",
		remedy:  "Lower transaction.state.log.load.buffer.size, or start the broker with a larger heap.",
	},
	{
		frames: regexp.MustCompile(`LogValidator`),
		what:   "the decompressed records of a produce request",
		remedy: "Find the producer whose batches are very large once decompressed, or start the broker with a larger heap.",
	},
	{
		frames: regexp.MustCompile(`LogSegment\.recover`),
		what:   "a batch of a log segment that was being recovered",
		remedy: "Check the segment that the log names before the error with kafka-dump-log.sh, because a batch may have a corrupt length.",
	},
	{
		frames: regexp.MustCompile(``),
		remedy: "Start the broker with a larger heap.",
	},
}

// The frames that causeOf assumes if the size of a buffer shows who sent it.
const (
	responseFrames = "NetworkReceive.readFrom"
	requestFrames  = responseFrames + " kafka.network.Processor.poll"
)

// ordinaryBufferMax is the default of socket.request.max.bytes. A peer's message up to that size is no cause by itself.
const ordinaryBufferMax = 100 << 20

// causeOf is like firstCause, but also uses the size of the buffer, if the reason names one.
func causeOf(reason, frames string) *cause {
	size := reservedSize(reason)
	_, reply := foreignBytes(size)
	switch {
	case size > 0 && size <= ordinaryBufferMax:
		frames = ""
	case frames == "" && reply:
		frames = responseFrames
	case frames == "" && isForeign(size):
		frames = requestFrames
	}
	return firstCause(reason, frames)
}

// firstCause returns the first cause that matches an error's reason or its frames.
func firstCause(reason, frames string) *cause {
	reason = strings.ToLower(reason)
	return &causes[slices.IndexFunc(causes, func(c cause) bool {
		if c.frames == nil {
			return strings.Contains(reason, c.reason)
		}
		return c.frames.MatchString(frames)
	})]
}

var cannotReserve = regexp.MustCompile(`^Cannot reserve (\d+) bytes`)

// reservedSize returns the size of the direct buffer that an error names, or 0. Java 8 and 11 name none.
func reservedSize(reason string) int64 {
	size, _ := find(cannotReserve, []byte(reason))
	return size
}

// foreignBytes describes the protocol whose first four bytes Kafka reads as this size. It returns "" if the size does
// not look like one. reply is set if a server sends these bytes.
func foreignBytes(size int64) (what string, reply bool) {
	if size <= 0 || size > math.MaxInt32 {
		return "", false
	}
	// Kafka reads the size as a big-endian int32, so this restores the four bytes that the peer has sent.
	first := string(binary.BigEndian.AppendUint32(nil, uint32(size)))
	switch {
	case strings.HasPrefix(first, "\x16\x03"):
		return "a TLS handshake", false
	case strings.HasPrefix(first, "\x15\x03"):
		return "a TLS alert", true
	case first == "HTTP":
		return "an HTTP response", true
	case slices.Contains([]string{"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "PRI "}, first):
		return "an HTTP request", false
	case first == "PROX", first == "\r\n\r\n":
		return "a load balancer's PROXY header", false
	case !strings.ContainsFunc(first, func(c rune) bool { return c < ' ' || c > '~' }):
		return fmt.Sprintf("a text that starts with %q", first), false
	}
	return "", false
}

func isForeign(size int64) bool {
	what, _ := foreignBytes(size)
	return what != ""
}
