package history

import (
	"math/rand/v2"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/batch"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const compressionKey = "compression.type"

func init() {
	addFeature(historyFeature{
		name:      "compression",
		share:     0.25,
		needs:     []string{"producers"},
		order:     90, // after the features that create topics
		configure: func(*simHistory, *rand.Rand, *world.Options) { prepareZstd() },
		start:     (*simHistory).startCompression,
		steps: []historyStep{
			{name: "change a topic's codec", kind: byOperator, weight: 1, do: (*simHistory).changeAnyCodec},
		},
		quiet: (*simHistory).awaitLateRequests,
	})
}

// prepareZstd creates the encoder and the decoder that the process shares. Their channels must not belong to a
// simulation, because no other could then use them.
func prepareZstd() {
	data, err := batch.Build(nil, batch.Header{}, batch.CodecZstd, []batch.Record{{Value: []byte("value")}})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	b, err := batch.Parse(data)
	if err == nil {
		err = b.Records(func(batch.Record) error { return nil })
	}
	if err != nil {
		panic("BUG: " + err.Error())
	}
}

// sharedZstd is created outside any simulation. Without options, that cannot fail.
var sharedZstd, _ = zstd.NewReader(nil)

// simDecompressor replaces the zstd decoders of franz-go. Their finalizers close a channel of the simulation from
// outside it, which ends the process.
type simDecompressor struct{}

// Decompress implements kgo.Decompressor.
func (simDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecZstd {
		return sharedZstd.DecodeAll(src, nil)
	}
	return kgo.DefaultDecompressor().Decompress(src, codec)
}

// codecs returns those that the history may use. The first is none. With a standby, the operator runs `ottla consume`,
// whose zstd decoder simDecompressor cannot replace.
func (h *simHistory) codecs() []int8 {
	all := []int8{batch.CodecNone, batch.CodecGzip, batch.CodecSnappy, batch.CodecLZ4}
	if h.plan.has("standby") {
		return all
	}
	return append(all, batch.CodecZstd)
}

// startCompression lets the producers alternate between two codecs. Half of the topics have their own.
func (h *simHistory) startCompression(rng *rand.Rand) {
	first := oneOf(rng, h.codecs()[1:]...)
	second := oneOf(rng, h.codecs()...)
	h.say("the producers use the codecs %s and %s", batch.CodecName(first), batch.CodecName(second))
	h.Codecs = []int8{first, second}
	for _, t := range unreserved(h.topics) {
		if rng.IntN(2) == 0 {
			h.changeCodec(rng, t)
		}
	}
}

func (h *simHistory) changeAnyCodec(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if found {
		h.changeCodec(rng, p.Topic)
	}
	return found
}

func (h *simHistory) changeCodec(rng *rand.Rand, t *ledger.Topic) {
	names := []string{"uncompressed", "producer"}
	for _, c := range h.codecs()[1:] {
		names = append(names, batch.CodecName(c))
	}
	codec := oneOf(rng, names...)
	h.setByCommand(rng, topicSettingOf(h.Ledger, t, compressionKey), codec,
		"topic", "alter", t.Name, "--set", compressionKey+"="+codec)
}
