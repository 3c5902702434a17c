package ledger

import (
	"bytes"

	"ottla/internal/coordination/share"
	"ottla/internal/protocol/batch"
)

// This file has what the ledger knows of the size and the compression of batches.

const (
	// codecBytesMax is how much a codec may add to a small batch that it cannot compress.
	codecBytesMax = 48
	// largeJobBytes is the size of a key from which a worker with QueueConsumer.Mixed rejects the job.
	largeJobBytes = 100 << 10
)

// encode builds a batch, and enters the most that its records may take in a log. Padded batches are not compressed,
// because they must be large. Nor are those of reserved topics, which may have too many for each search to decode.
func (k *Client) encode(h batch.Header, content []batch.Record, records []*Record) []byte {
	data := mustBuild(h, batch.CodecNone, content)
	size := len(data)
	codecs := k.L.Codecs
	if len(codecs) > 0 {
		size += codecBytesMax // The topic may compress what the producer has not.
	}
	if len(codecs) > 0 && k.Padding == 0 && !records[0].Place.Topic.Reserved {
		data = mustBuild(h, codecs[records[0].Number%len(codecs)], content)
	}
	k.L.Mu.Lock()
	defer k.L.Mu.Unlock()
	for _, r := range records {
		r.bytes = size/len(records) + 1
	}
	return data
}

func mustBuild(h batch.Header, codec int8, content []batch.Record) []byte {
	data, err := batch.Build(nil, h, codec, content)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return data
}

// The positions in a batch of its version and of the lower byte of its attributes, and that version.
const (
	magicAt = 16
	codecAt = 22
	magic   = 2
)

// searchCompressed finds the marks in the compressed batches that data has in one piece.
func (f FoundMarks) searchCompressed(place string, data []byte) {
	for len(data) >= batch.HeaderSize {
		skip := bytes.IndexByte(data[magicAt:], magic)
		if skip < 0 || len(data)-skip < batch.HeaderSize {
			return
		}
		candidate := data[skip:]
		data = candidate[1:]
		if candidate[codecAt-1] != 0 || int16(candidate[codecAt])&batch.AttributeCodecMask == 0 {
			continue
		}
		b, err := batch.Parse(candidate)
		if err != nil { // These bytes are no batch.
			continue
		}
		_ = b.Records(func(r batch.Record) error { // CheckSearch notices a batch that cannot be read.
			f.searchPlain(place, r.Key)
			f.searchPlain(place, r.Value)
			return nil
		})
	}
}

var excuseDividedBatch = NewExcuse("divided compressed batch",
	"A search need not find a compressed record in a cluster, where a checksum of the object may divide its batch. docs/operate/erase.md warns that a search proves nothing for compressed records.")

// excusesHidden reports whether a search may miss a stored record, and counts that.
func (l *Ledger) excusesHidden() bool {
	hidden := len(l.Codecs) > 0 && !l.C.O.Single
	if hidden {
		excuseDividedBatch.Use()
	}
	return hidden
}

// LargestRejection returns the most bytes of jobs that one request has rejected, and whose dead letters were found.
func (q *Queue) LargestRejection() (largest int) {
	q.l.Mu.Lock()
	defer q.l.Mu.Unlock()
	sums := map[*Change]int{}
	for r, acks := range q.Acks {
		for _, a := range acks {
			if a.Ack == share.Reject && !a.letterSeen.IsZero() {
				sums[a.Change] += r.bytes
				largest = max(largest, sums[a.Change])
			}
		}
	}
	return largest
}
